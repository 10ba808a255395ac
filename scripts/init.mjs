#!/usr/bin/env zx
// Writes an inventory for the project in a folder.   npx zx scripts/init.mjs [FOLDER] [--from ec2] [--out FILE]
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { initProgram } = await loadProgram('init')

process.exitCode = await initProgram(programIn().args)
