import { existsSync, readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { code, importsOf, isTest, root, sources } from './architecture/sources.ts'
import { findCycles } from './testing/cycles.ts'

/** Allowed imports between top folders. A folder may always import itself. */
const folders: Readonly<Record<string, readonly string[]>> = {
  playbooks: ['lab', 'systems', 'roles', 'providers', 'mirror', 'kube', 'engine', 'images'],
  course: ['lab', 'systems', 'roles', 'providers', 'mirror', 'kube', 'engine', 'images'],
  lab: ['systems', 'roles', 'providers', 'mirror', 'kube', 'engine', 'images'],
  systems: ['roles', 'kube', 'engine', 'images'],
  roles: ['kube', 'engine', 'images'],
  providers: ['engine'],
  mirror: ['kube', 'engine'],
  kube: ['engine'],
  engine: [],
  images: ['engine'],
}
/** Programs and tests that use these folders, and that no folder may import. */
const around = ['scripts', 'test', 'bench']

/** The order inside folders: each part may import those before it. No part may import the engine's `report`. */
const orders: Readonly<Record<string, string>> = {
  engine: 'shell state pki process archive connection resource resources inventory provider play',
  kube: 'api nodes registry images manifest systems kubeadm control-plane backup upgrade checks faults',
  lab: 'identity state checks apps apps/read inventory apps/check apps/draft daemons steps apps/observe apps/deploy commands program',
}
/** The order inside `engine/play`. Its tests run whole playbooks, and may import any part. */
const playOrder = 'arguments locks context.ts ending roles consent secrets run plays steps playbook.ts'.split(' ')
/** Files that every layer may import. */
const base = [
  'engine/errors.ts',
  'engine/suggest.ts',
  'engine/state/atomic.ts',
  'engine/report/events.ts',
  'engine/report/text.ts',
  'engine/testing/files.ts',
  'engine/testing/needs.ts',
  'engine/testing/scratch.ts',
]

/** The only files of the core that name the course material. */
const courseLists = ['lab/course.ts', 'lab/program/commands.mjs']

const LONGEST = 500

/** A file's top folder, and its layer there. A subfolder is a layer of its own if the order lists it. */
function partOf(path: string): [folder: string, layer: string] {
  const [folder = '', layer = '', subfolder] = path.split('/')
  const nested = `${layer}/${subfolder}`
  return [folder, orders[folder]?.split(' ').includes(nested) ? nested : layer]
}

/** Returns why one file may not import another; undefined if it may. */
function wrong(from: string, to: string): string | undefined {
  const [folder, layer] = partOf(from)
  const [otherFolder, otherLayer] = partOf(to)
  if (!(otherFolder in folders) && !around.includes(otherFolder)) return undefined // a package, package.json
  const mayGuess =
    layer === 'apps/draft' || from === 'lab/commands/init/init.ts' || folder === 'test' || isTest({ path: from })
  if (otherLayer === 'apps/draft' && !mayGuess) return 'only init may guess'
  if (around.includes(folder)) return undefined
  if (courseLists.includes(from) && otherFolder === 'course') return undefined
  if (from.startsWith('course/systems/') && otherFolder === 'lab' && !isTest({ path: from }))
    return 'a system may not import lab'
  if (folder !== otherFolder) {
    // Tests take real systems, inventories and playbooks as their input.
    const isAllowed =
      folders[folder]?.includes(otherFolder) ||
      (isTest({ path: from }) && (folder !== 'engine' || to.startsWith('lab/commands/import-ansible/')))
    return isAllowed ? undefined : `${folder} may not import ${otherFolder}`
  }
  if ([from, to].every(path => path.startsWith('engine/play/'))) return wrongInPlay(from, to)
  const layers = orders[folder]?.split(' ')
  if (!layers || layer === otherLayer || base.includes(to)) return undefined
  // A migration imports what it converts, and is called where its data is read.
  if (folder === 'lab' && [layer, otherLayer].includes('migrations')) return undefined
  if (from.startsWith('engine/architecture')) return undefined // these tests belong to no layer
  // Outside the engine, the order holds neither for tests nor for the files beside the folders, such as versions.ts.
  if (folder !== 'engine' && (isTest({ path: from }) || [layer, otherLayer].some(name => name.endsWith('.ts'))))
    return undefined
  if (base.includes(from)) return 'files of the base import nothing'
  if (layer === 'report') return 'reporters import events and nothing else'
  const [own, other] = [layers.indexOf(layer), layers.indexOf(otherLayer)]
  if (own < 0) return `${folder}/${layer} is not in the list of layers`
  if (other < 0) return `${folder}/${otherLayer} may not be imported`
  return other < own ? undefined : `${layer} is a lower layer than ${otherLayer}`
}

function wrongInPlay(from: string, to: string): string | undefined {
  if (isTest({ path: from })) return undefined
  const [part = '', otherPart = ''] = [from, to].map(path => path.split('/')[2])
  const unlisted = [part, otherPart].find(name => !playOrder.includes(name))
  if (unlisted) return `engine/play/${unlisted} is not in the list of layers`
  return playOrder.indexOf(otherPart) <= playOrder.indexOf(part)
    ? undefined
    : `${part} is a lower layer than ${otherPart}`
}

describe('the source tree', () => {
  it('has imports in one direction only', () => {
    const against = sources.flatMap(({ path, imports }) =>
      imports.flatMap(to => {
        const reason = wrong(path, to)
        return reason === undefined ? [] : [`${path} -> ${to}: ${reason}`]
      }),
    )
    expect(sources.length).toBeGreaterThan(50)
    expect(against).toEqual([])
  })

  it('detects an import in the wrong direction', () => {
    expect(wrong('engine/shell/quote.ts', 'engine/connection/connection.ts')).toBe(
      'shell is a lower layer than connection',
    )
    expect(wrong('engine/play/plays/play.ts', 'engine/resource/late.ts')).toBeUndefined()
    expect(wrong('engine/play/consent/loss-gate.ts', 'engine/play/run/run.ts')).toBe(
      'consent is a lower layer than run',
    )
    expect(wrong('engine/play/new.ts', 'engine/play/context.ts')).toBe(
      'engine/play/new.ts is not in the list of layers',
    )
    expect(wrong('kube/api/writer.ts', 'kube/nodes/target.ts')).toBe('api is a lower layer than nodes')
    expect(wrong('lab/steps/hosts/retire.ts', 'lab/commands/logs/logs.ts')).toBe('steps is a lower layer than commands')
    expect(wrong('lab/steps/hosts/retire.ts', 'playbooks/lib/index.mjs')).toBe('lab may not import playbooks')
    expect(wrong('lab/apps/read/app.ts', 'lab/apps/check/finding.ts')).toBe(
      'apps/read is a lower layer than apps/check',
    )
    expect(wrong('lab/apps/draft/entries.ts', 'lab/apps/deploy/apps.ts')).toBe(
      'apps/draft is a lower layer than apps/deploy',
    )
    for (const from of [
      'lab/apps/deploy/apps.ts',
      'course/commands/grade/class/blame.ts',
      'course/commands/grade/grade.ts',
    ])
      expect(wrong(from, 'lab/apps/draft/entries.ts')).toBe('only init may guess')
    expect(wrong('lab/commands/status/status.ts', 'course/commands/drill/drill.ts')).toBe('lab may not import course')
    expect(wrong('course/systems/raft/system.ts', 'lab/course.ts')).toBe('a system may not import lab')
    expect(wrong('kube/versions.ts', 'roles/base/role.ts')).toBe('kube may not import roles')
    expect(wrong('roles/base/role.ts', 'course/systems/raft/system.ts')).toBe('roles may not import course')
    expect(wrong('engine/play/run/run.test.ts', 'providers/ec2/lab.ts')).toBe('engine may not import providers')
    expect(wrong('engine/report/pretty.ts', 'engine/play/plays/play.ts')).toBe(
      'reporters import events and nothing else',
    )
    expect(wrong('engine/resource/late.ts', 'engine/report/pretty.ts')).toBe('engine/report may not be imported')
    expect(importsOf('a/b.ts', "import type { X } from '../c.ts'\n// from './no.ts'\nawait import('./d.ts')")).toEqual([
      'c.ts',
      'a/d.ts',
    ])
  })

  it('has systems in systems/NAME, and no role there', () => {
    const defining = (call: string) =>
      sources
        .filter(
          source =>
            /^(roles|systems|course\/systems)\//.test(source.path) &&
            !isTest(source) &&
            code(source.text).includes(call),
        )
        .map(({ path }) => path)
    const systems = defining('export default defineSystem(')
    expect(systems.filter(path => !/^(course\/)?systems\/[^/]+\/system\.ts$/.test(path))).toEqual([])
    const lists = sources.filter(({ path }) => ['lab/inventory/systems.ts', 'lab/course.ts'].includes(path))
    expect(lists.flatMap(({ imports }) => imports.filter(path => systems.includes(path))).sort()).toEqual(
      systems.sort(),
    )
    expect(defining('defineRole(').filter(path => path.startsWith('systems/'))).toEqual([])
  })

  it('has no import cycles, not even for types', () => {
    // lab/course.ts loads these checks only when `verify` runs.
    const edges = sources.map(
      ({ path, imports }) => [path, imports.filter(to => to !== 'course/command-checks.ts')] as const,
    )
    expect(findCycles(new Map(edges))).toEqual([])
  })

  it('detects direct and indirect import cycles', () => {
    const imports = { a: ['b', 'x'], b: ['c', 'd'], c: ['a'], d: ['e'], e: ['e'], f: ['a'], g: ['h'], h: ['g', 'gone'] }
    expect(findCycles(new Map(Object.entries(imports)))).toEqual([['e'], ['a', 'b', 'c'], ['g', 'h']])
  })

  it('has no file that is too long', () => {
    const long = sources
      .map(({ path, text }) => ({ path, lines: text.split('\n').length - 1 }))
      .filter(({ lines }) => lines > LONGEST)
    expect(long).toEqual([])
  })

  it('has an engine and providers that do not depend on Kubernetes', () => {
    const words = /kube|etcd|flannel|coredns|containerd/i
    const knowing = sources
      .filter(source => /^(engine|providers)\//.test(source.path) && !isTest(source))
      .flatMap(({ path, text }) => {
        const line = code(text)
          .split('\n')
          .find(line => words.test(line))
        return line === undefined ? [] : [`${path}: ${line.trim()}`]
      })
    expect(knowing).toEqual([])
  })

  it('documents every package', async () => {
    const { dependencies, devDependencies } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'))
    const text = await readFile(join(root, 'DEPENDENCIES.md'), 'utf8')
    const rows = [...text.matchAll(/^\| `([^`]+)` \|(?:[^|]+\|){3}$/gm)].map(([, name = '']) => name)
    expect(rows.sort()).toEqual(Object.keys({ ...dependencies, ...devDependencies }).sort())
  })

  it('imports only packages that package.json lists', async () => {
    const { dependencies, devDependencies } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'))
    const packageOf = (name: string) =>
      name
        .split('/')
        .slice(0, name.startsWith('@') ? 2 : 1)
        .join('/')
    const unnamed = sources.flatMap(source => {
      const known =
        isTest(source) || around.some(folder => source.path.startsWith(folder))
          ? { ...dependencies, ...devDependencies, andamio: 'itself' }
          : dependencies
      // An application in images/ lists its own packages.
      const own = join(root, dirname(source.path), 'package.json')
      const listed = existsSync(own) ? { ...known, ...JSON.parse(readFileSync(own, 'utf8')).dependencies } : known
      return source.imports
        .filter(name => !/^node:|\.(ts|mjs)$|\.json$/.test(name) && !(packageOf(name) in listed))
        .map(name => `${source.path}: ${name}`)
    })
    expect(unnamed).toEqual([])
  })

  it('explains every error code, and no unused one', async () => {
    const text = await readFile(join(root, 'docs/errors.md'), 'utf8')
    const explained = [...text.matchAll(/^## ([a-z0-9-]+)$/gm)].map(([, name = '']) => name)
    const used = new Set<string>()
    for (const source of sources) {
      if (isTest(source) || /^(test|bench|scripts)\//.test(source.path)) continue
      for (const [, name = ''] of code(source.text).matchAll(/\bcode: '([a-z][a-z0-9-]+)'/g)) used.add(name)
    }
    expect([...used].filter(name => !explained.includes(name))).toEqual([])
    expect(explained.filter(name => !sources.some(({ text }) => text.includes(name)))).toEqual([])
    expect(new Set(explained).size).toBe(explained.length)
  })
})
