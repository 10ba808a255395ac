#!/usr/bin/env zx
// Converts Ansible inventories.
import { asProgram, loadProgram } from '../playbooks/lib/program.mjs'

/** @type {typeof import('./import-ansible-program.ts')} */
const { importAnsibleProgram } = await loadProgram('import-ansible')
await asProgram(importAnsibleProgram)
