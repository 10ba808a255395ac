#!/usr/bin/env zx
// Writes a small role to start from.   npx zx scripts/new.mjs role NAME
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { newRoleProgram } = await loadProgram('newRole')

process.exitCode = await newRoleProgram(programIn().args)
