#!/usr/bin/env zx
// Prints the shell commands that give a terminal its lab.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./env-program.ts')} */
const { envProgram } = await loadProgram('env')
await asProgram(envProgram)
