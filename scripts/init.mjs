#!/usr/bin/env zx
// Writes an inventory for the project in a folder.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./init-program.ts')} */
const { initProgram } = await loadProgram('init')
await asProgram(initProgram)
