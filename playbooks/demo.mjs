#!/usr/bin/env zx
// Demonstrates the systems of the lab, scene by scene: each command with its output.
import { command } from './lib/playbook.mjs'

await command('demo', {
  uses: ['inventory', 'yes', 'verbose', 'json', 'junit', 'html'],
  args: [{ name: 'system', help: 'show only this system, such as raft', required: false }],
  extraOptions: [
    { flags: '--keep', help: 'keep test1.txt, test2.txt and demo.txt on the file manager' },
    { flags: '--pause', help: 'wait for Enter before each further scene' },
  ],
  examples: ['         asks before it disturbs anything', '--yes    without asking'],
  exits: [0, 64, 65, 69, 70, 75, 130],
  steps: ({ confirmDemo, internal, demo }, { extra, args }) => {
    const show = { pause: extra.pause === true, system: args.system || undefined }
    return [confirmDemo(show), internal.needCluster(), demo({ ...show, keep: extra.keep === true })]
  },
})
