#!/usr/bin/env zx
// Edits a file of encrypted secrets.   npx zx scripts/secrets.mjs edit FILE
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { secretsProgram } = await loadProgram('secrets')

process.exitCode = await secretsProgram(programIn().args)
