#!/usr/bin/env node
// @ts-check
// The file manager's client. It is loaded from a bundle, which the first command creates; `--help` needs none.
import { bundleOf, findBundle, load } from '../../../engine/process/bundle.mjs'

const main = 'images/file-manager/client/main.ts'
const program = { name: 'file-manager-client', entries: [main] }
const argv = process.argv.slice(2)
const bundle = findBundle(program)
if (bundle !== undefined) await (await load(bundle, main)).run(argv)
else {
  const { start } = await import('./start.mjs')
  await start(argv, async () => load(await bundleOf(program), main))
}
