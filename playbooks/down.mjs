#!/usr/bin/env zx
// Removes the lab: its hosts, their disks, and what they shared on this machine. The steps are in lab/commands/down/.
import { command } from './lib/playbook.mjs'

await command('down')
