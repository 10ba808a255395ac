#!/usr/bin/env zx
// Lists the labs of this machine.   npx zx scripts/list.mjs [--json]
import { programIn } from '../engine/inventory/called-as.mjs'
import { loadProgram } from '../playbooks/lib/program.mjs'

const { listProgram } = await loadProgram('list')

process.exitCode = await listProgram(programIn().args)
