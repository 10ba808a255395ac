#!/usr/bin/env zx
// Builds everything for labs without internet into the cache.   npx zx scripts/mirror.mjs [--source mirror|upstream]
// [--prune] [--export FILE] [--import FILE]
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { mirrorProgram } = await loadProgram('mirror')

process.exitCode = await mirrorProgram(programIn().args)
