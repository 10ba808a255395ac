#!/usr/bin/env zx
// Edits a file of encrypted secrets.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./secrets-program.ts')} */
const { secretsProgram } = await loadProgram('secrets')
await asProgram(secretsProgram)
