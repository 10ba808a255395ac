#!/usr/bin/env zx
// Gives points for the checks of a rubric.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./grade-program.ts')} */
const { gradeProgram } = await loadProgram('grade')
await asProgram(gradeProgram)
