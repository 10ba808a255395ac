#!/usr/bin/env zx
// Lists the labs of this machine.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./list-program.ts')} */
const { listProgram } = await loadProgram('list')
await asProgram(listProgram)
