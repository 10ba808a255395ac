#!/usr/bin/env zx
// Tests a role on a scratch host.   npx zx scripts/test.mjs ROLE
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { testRoleProgram } = await loadProgram('testRole')

process.exitCode = await testRoleProgram(programIn().args)
