#!/usr/bin/env zx
// Builds everything for labs without internet into the cache.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./mirror-program.ts')} */
const { mirrorProgram } = await loadProgram('mirror')
await asProgram(mirrorProgram)
