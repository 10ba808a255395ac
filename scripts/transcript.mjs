#!/usr/bin/env zx
// Builds, verifies and removes a lab, and writes the terminal output to docs/reference/transcript.md.
//   npx zx scripts/transcript.mjs        needs root, and takes as long as building a lab
import '../engine/process/node-version.mjs'
import { argumentsAfter } from '../engine/play/arguments/read-arguments.mjs'

const { transcriptProgram } = await import('./transcript-program.ts')

process.exitCode = await transcriptProgram(argumentsAfter('transcript.mjs'))
