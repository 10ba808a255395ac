#!/usr/bin/env zx
// Gives points for the checks of a rubric.   npx zx scripts/grade.mjs RUBRIC [--out FILE] | --collect FOLDER
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { gradeProgram } = await loadProgram('grade')

process.exitCode = await gradeProgram(programIn().args)
// Requests to an API that does not answer must not keep the process alive.
if (process.exitCode !== 0) process.stdout.write('', () => process.exit())
