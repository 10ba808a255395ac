#!/usr/bin/env zx
// Tests an inventory's provider with a lab of its own.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./smoke-program.ts')} */
const { smokeProgram } = await loadProgram('smoke')
await asProgram(smokeProgram)
