// @ts-check
// Importing this ends the process if Node is too old. It keeps to the syntax of Node 12, which Ubuntu 22.04 ships.
import { readFileSync, writeSync } from 'node:fs'

const { engines } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
const needed = engines.node.replace('>=', '')
const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
const [neededMajor, neededMinor = 0] = needed.split('.').map(Number)

if (major < neededMajor || (major === neededMajor && minor < neededMinor)) {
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
