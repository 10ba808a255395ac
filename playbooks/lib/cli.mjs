#!/usr/bin/env node
// @ts-check
// The command `andamio`. Node parses all static imports before it runs any, so the rest waits for the version check.
import { pathToFileURL } from 'node:url'
import '../../engine/process/node-version.mjs'

async function main() {
  if (!hasWorkingFolder())
    return refuse(
      'The current folder no longer exists',
      'Change to another one. If it was recreated, enter it again: cd "$PWD"',
    )
  const { chooseInstallation } = await import('../../engine/process/installation.mjs')
  const [, file = '', word = '', topic = ''] = process.argv
  const { command, damaged, notices } = chooseInstallation(file, word === 'help' ? topic : word)
  if (damaged)
    return refuse(
      `This project's andamio is damaged: the package.json in ${damaged} is missing or invalid`,
      "Restore that file, or delete the project's node_modules and run npm install",
    )
  if (word !== '__complete') for (const notice of notices) process.stderr.write(`${notice}\n`)
  await (command ? import(pathToFileURL(command).href) : import('./dispatch.mjs'))
}

/**
 * @param {string} error
 * @param {string} next
 */
function refuse(error, next) {
  process.stderr.write(`error   ${error}\nnext    ${next}\n`)
  process.exitCode = 64
}

function hasWorkingFolder() {
  try {
    return Boolean(process.cwd())
  } catch {
    return false
  }
}

main()
