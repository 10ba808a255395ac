/** Types the demonstration of docs/systems/file-manager.md, and checks what each part must show. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { say } from '../log.ts'
import { project } from '../run-playbook.ts'
import type { Terminal } from '../terminal.ts'

/** A pattern, and how often the output must have it. */
type Sight = readonly [pattern: RegExp, times: number]

const listed = (times: number): Sight => [/demo\.txt *\n.*test1\.txt *\n.*test2\.txt/g, times]
const mounted = (times: number): Sight => [/nfs-share\S* on \/app\/FileManagerDir type nfs4/g, times]
const content: Sight = [/^Este es el archivo de prueba 1/gm, 1]

/** By the heading of the part. */
const sights: Readonly<Record<string, readonly Sight[]>> = {
  Prepare: [[/127\.0\.0\.1:32002/g, 1]],
  'A1 to A6': [
    [/^\w+ +Ready .* \d+\.\d+\.\d+\.\d+ /gm, 4],
    [/Pending|BackOff|Error|Unknown/g, 0],
    [/^broker-deployment +1\/1|^server-deployment +3\/3/gm, 2],
    [/broker\.mjs|FileManagerDir\s+server\.mjs/g, 2],
    ...[1, 2, 3].map((worker): Sight => [new RegExp(`^server-\\S+ +1/1 +Running .* worker${worker} `, 'gm'), 1]),
    [/NodePort .* (3200[12]):\1/g, 2],
    [/3200[12] port .* succeeded/g, 8],
    [/nfs-pvc? .*Bound/g, 2],
  ],
  'A7 to A9': [
    [/broker started, listening on 32002/g, 1],
    [/server registered: .*\(3 servers\)/g, 1],
    [/client connected/g, 0],
    [/^\/mnt\/nfs-share /gm, 1],
    [/% \/app\/FileManagerDir/g, 3],
    mounted(3),
  ],
  'A10 to A14': [[/^Connected/gm, 1], [/^Uploaded /gm, 3], listed(2)],
  A15: [[/^-rw-.* (test[12]|demo)\.txt/gm, 3], content],
  'A16 and A17': [listed(1), [/^Downloaded test1\.txt/gm, 1], content, [/^Este es el archivo de prueba 2/gm, 1]],
  A18: [[/^ *\d+ \[pod\/server-/gm, 3]],
  'A19 and A20': [[/^server-\S+ +1\/1 +Running/gm, 3], mounted(1), listed(1), [/server registered/g, 1]],
  A21: [listed(1), [/^Downloaded /gm, 3]],
  A22: [listed(1)],
  A23: [[/^server-deployment +5\/5/gm, 1], listed(5)],
}

export interface Part {
  readonly name: string
  readonly commands: readonly string[]
}

export function readDemonstration(): readonly Part[] {
  const page = readFileSync(join(project, 'docs/systems/file-manager.md'), 'utf8')
  const section = page.split(/^## /m).find(text => text.startsWith('The demonstration')) ?? ''
  const parts = [...section.matchAll(/^\*\*([^:.*]+).*\n```\n([^`]+)\n```/gm)].map(([, name = '', block = '']) => ({
    name,
    commands: block.split('\n').map(line => line.trim()),
  }))
  expect(parts.map(({ name }) => name)).toEqual(Object.keys(sights))
  return parts
}

export async function typePart(terminal: Terminal, { name, commands }: Part): Promise<void> {
  let shown = ''
  for (const command of commands) {
    const output = await terminal.type(command)
    say(`$ ${command}\n${output}`)
    shown += `${output}\n`
  }
  for (const [pattern, times] of sights[name] ?? [])
    expect.soft(shown.match(pattern) ?? [], `${name}: ${pattern}`).toHaveLength(times)
}
