#!/usr/bin/env node
// @ts-check
// The command `andamio`. Node parses all static imports before it runs any, so the rest waits for the version check.
import { pathToFileURL } from 'node:url'
import '../../engine/process/node-version.mjs'

async function main() {
  if (!hasWorkingFolder()) {
    process.stderr.write('error   The current folder no longer exists\n')
    process.stderr.write('next    Change to another one. If it was recreated, enter it again: cd "$PWD"\n')
    process.exitCode = 64
    return
  }
  const { chooseInstallation } = await import('../../engine/process/installation.mjs')
  const [, file = '', word = ''] = process.argv
  const { command, notices } = chooseInstallation(file, word)
  if (word !== '__complete') for (const notice of notices) process.stderr.write(`${notice}\n`)
  await (command ? import(pathToFileURL(command).href) : import('./dispatch.mjs'))
}

function hasWorkingFolder() {
  try {
    return Boolean(process.cwd())
  } catch {
    return false
  }
}

main()
