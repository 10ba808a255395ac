import { createHash } from 'node:crypto'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { stringify } from 'yaml'
import { bindPort } from '../engine/connection/testing/port.ts'
import type { ResourceEnd } from '../engine/report/events.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useSharedFolder } from '../engine/testing/scratch.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { runInProcess } from '../lab/testing/in-process.ts'
import { runLocalScript } from '../providers/local/command.ts'

suiteNeeds('gpg')

const folder = useSharedFolder()
let keyUrl: string
let fingerprint = ''
beforeAll(async () => {
  const gpg = `gpg --homedir '${folder}/gpg' --batch --quiet --passphrase ''`
  const make = `mkdir -m 0700 '${folder}/gpg'; ${gpg} --quick-gen-key lab@example.org future-default 2>/dev/null
${gpg} --list-keys --with-colons | sed -n 's/^fpr:*\\([^:]*\\):$/\\1/p' | head -n 1`
  fingerprint = (await runLocalScript('making a key', make)).trim()
  const key = await runLocalScript(
    'showing it',
    `${gpg} --armor --export; gpgconf --homedir '${folder}/gpg' --kill all`,
  )
  const keys = createServer((_, response) => response.end(key))
  keyUrl = `http://127.0.0.1:${await bindPort(keys)}/key`
  return () => keys.close()
})

/** Creates an inventory with two hosts that do not exist, for a provider that creates hosts on this machine. */
async function inventoryOf(provider: 'local' | 'vagrant' | 'multipass', home: string): Promise<string> {
  const disk = provider === 'multipass' ? { disk: '16G' } : {}
  const size = { memory: '1G', cpus: 1, ...disk }
  const document = {
    lab: 'looked-at',
    provider,
    source: 'upstream',
    hosts: {
      one: { groups: ['control-plane', 'storage', 'registry'], ...size },
      other: { groups: ['workers'], ...size },
    },
    groups: { cluster: { children: ['control-plane', 'workers'] } },
    vars: {
      upstream: {
        kubernetesKeyUrl: keyUrl,
        kubernetesFingerprint: fingerprint,
        dockerKeyUrl: keyUrl,
        dockerFingerprint: fingerprint,
      },
    },
  }
  await mkdir(home)
  const file = join(home, 'lab.yaml')
  await writeFile(file, stringify(document))
  return file
}

/** Lists every file below a folder with its checksum. */
async function sumsOf(home: string): Promise<readonly string[]> {
  const entries = await readdir(home, { recursive: true, withFileTypes: true })
  const sums = entries.map(async entry => {
    const path = join(entry.parentPath, entry.name)
    return entry.isFile()
      ? `${path} ${createHash('sha256')
          .update(await readFile(path))
          .digest('hex')}`
      : path
  })
  return (await Promise.all(sums)).sort()
}

const looks = [['up', '--check', '--diff'], ['drift'], ['doctor'], ['down', '--check']] as const
const providers = ['local', 'vagrant', 'multipass'] as const

it.each(providers.flatMap(provider => looks.map(([playbook, ...args]) => ({ provider, playbook, args }))))(
  '$playbook $args reports missing hosts of provider $provider, and changes nothing',
  async ({ provider, playbook, args }) => {
    const home = join(folder, `${provider}-${playbook}-${args.length}`)
    const inventory = await inventoryOf(provider, home)
    const before = await sumsOf(home)
    const { exit, stdout, stderr } = await runInProcess(playbook, [...args, '--json', '--inventory', inventory], {
      HOME: home,
      XDG_STATE_HOME: join(home, 'state'),
      XDG_CACHE_HOME: join(home, 'cache'),
      // Other programs write here when they are asked for their version.
      VAGRANT_HOME: join(folder, 'vagrant'),
      XDG_CONFIG_HOME: join(folder, 'config'),
      LIBVIRT_DEFAULT_URI: `qemu:///system?socket=${join(folder, 'no-libvirtd')}`,
    })
    const events = eventsOf(stdout)
    const ends = events.filter((event): event is ResourceEnd => event.type === 'resource.end')
    const failed = events.flatMap(event => ('failure' in event && event.failure ? [event.failure] : []))
    expect(failed, stderr).toEqual([])
    // `doctor` reports what prevents hosts on this machine.
    expect(playbook === 'doctor' ? [0, 70] : playbook === 'down' ? [0] : [2, 3]).toContain(exit)
    const outcomes = new Set(ends.map(({ outcome }) => outcome))
    expect([...outcomes].filter(outcome => outcome === 'changed' || outcome === 'failed')).toEqual([])
    if (playbook === 'up') expect(outcomes).toContain('would-change')
    if (playbook === 'up' && provider === 'local') expect(outcomes).not.toContain('unknown')
    expect(await sumsOf(home)).toEqual(before)
  },
)
