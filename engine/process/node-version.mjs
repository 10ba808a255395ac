// @ts-check
// Importing this ends the process if Node is too old. It keeps to the syntax of Node 12, which Ubuntu 22.04 ships.
import { readFileSync, writeSync } from 'node:fs'

const { engines } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
const needed = engines.node.replace('>=', '')

if (Number.parseInt(process.versions.node, 10) < Number(needed)) {
  const lines = [
    `error   andamio needs Node ${needed} or newer, and this is Node ${process.versions.node}`,
    `place   ${process.execPath}`,
    'next    Install a current Node from https://nodejs.org/en/download; with nvm: nvm install --lts',
  ]
  if (process.env.SUDO_USER)
    lines.push(
      '        If you have one already, sudo does not find it. Put this before the command: sudo env "PATH=$PATH"',
    )
  writeSync(2, `${lines.join('\n')}\n`)
  process.exit(64)
}
