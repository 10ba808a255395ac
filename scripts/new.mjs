#!/usr/bin/env zx
// Writes a small role to start from.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./new-role-program.ts')} */
const { newRoleProgram } = await loadProgram('new')
await asProgram(newRoleProgram)
