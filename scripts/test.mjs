#!/usr/bin/env zx
// Tests a role on a scratch host.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./test-role-program.ts')} */
const { testRoleProgram } = await loadProgram('test')
await asProgram(testRoleProgram)
