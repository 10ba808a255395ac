/** Three public images on three workers of simulated EC2, where each instance is a local host. Needs root. */
import { existsSync } from 'node:fs'
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { stringify } from 'yaml'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { write } from '../../engine/testing/files.ts'
import { pauseProgram, registryProgram } from '../../mirror/image-programs.ts'
import { packLayer } from '../../mirror/images/image.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { checkipName, startCheckip } from '../support/ec2/checkip.ts'
import { environmentAt } from '../support/ec2/client.ts'
import { openCloud } from '../support/ec2/cloud.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { homeIn, Laptop } from '../support/laptop.ts'
import { laptopSteps } from '../support/laptop-steps.ts'
import { leftOfLab } from '../support/machine-state.ts'
import { changedIds } from '../support/run-playbook.ts'
import { addStores, storeImage } from '../support/second-upstream/docker-hub.ts'

const images = ['shop/one:1', 'shop/two:latest', 'shop/three:1']

/** They share the layer of their program, and each has one of its own. */
const publicImages: MirrorStep = {
  name: 'stand-in-public-images',
  summary: 'Stand-ins for three small images of Docker Hub',
  needs: [pauseProgram, registryProgram],
  debianPackages: [],
  coldSeconds: 2,
  inputs: async () => ['revision 1', ...images],
  async build(work) {
    const pause = join(work.outputOf(pauseProgram), 'pause')
    const shared = await packLayer(work, { files: { '/program': pause } })
    for (const [index, image] of images.entries()) {
      const layers = [shared, await packLayer(work, { files: { [`/data-${index}`]: pause } })]
      const rootfs = { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) }
      const config = { os: 'linux', architecture: 'amd64', config: { Entrypoint: ['/program'] }, rootfs }
      await storeImage(work, image, config, layers)
    }
  },
}

const name = nameOfThisRun('public')
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-public-'))
await chmod(folder, 0o755)
const layout = labLayout(join(homeIn(join(folder, 'laptop')), '.local/state/andamio/shop'))
const cloud = await openCloud({
  folder,
  name,
  region: 'eu-north-1',
  hosts: { cp: '3G', worker1: '1G', worker2: '1G', nfs: '1G' },
  cpus: { cp: 2 },
  as: host => ({ knownHostsFile: layout.host(host).knownHosts, identityFile: layout.loginKey }),
})
await addStores(join(folder, 'upstream/images'), cacheFolder(), [publicImages])
const checkip = await startCheckip(cloud.internet.gateway)
await writeFile(join(folder, 'ca.crt'), `${cloud.upstream.ca}\n${checkip.ca}`)
const laptop = await Laptop.create({
  folder: join(folder, 'laptop'),
  platform: 'darwin/arm64',
  programs: ['cat', 'env', 'mkdir', 'readlink'],
  within: cloud.internet.asOperator,
  env: { ...environmentAt(cloud.proxy.url), NODE_EXTRA_CA_CERTS: join(folder, 'ca.crt') },
  etc: {
    'resolv.conf': `nameserver ${cloud.upstream.address}\n`,
    hosts: `127.0.0.1 localhost\n${cloud.internet.gateway} ${checkipName}\n`,
  },
  upstream: cloud.upstream.variables,
})

const inventory = join(laptop.home, 'shop.yaml')
const labels = { app: 'shop' }
const containers = images.map((image, index) => ({ name: `c${index}`, image }))
const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } }
write(
  join(laptop.home, 'shop/app.yaml'),
  stringify({ apiVersion: 'apps/v1', kind: 'DaemonSet', metadata: { name: 'shop' }, spec }),
)
write(
  inventory,
  stringify({
    lab: 'shop',
    provider: 'ec2',
    source: 'upstream',
    ec2: { region: 'eu-north-1', mostPerHour: 1 },
    hosts: {
      cp: { groups: ['control-plane', 'workers'], type: 'c7i-flex.large' },
      worker1: { groups: ['workers'], type: 't3.small' },
      worker2: { groups: ['workers'], type: 't3.small' },
      nfs: { groups: ['storage', 'registry'], type: 't3.small' },
    },
    groups: { cluster: { children: ['control-plane', 'workers'] } },
    apps: { shop: './shop' },
    vars: { images: { names: [] }, manifests: { folders: [] }, upstream: cloud.upstream.variables },
  }),
)
const { run, step } = laptopSteps(laptop, { inventory, lab: 'shop' })

step("each layer is fetched once for the lab, by the registry's host", async () => {
  await run(0, 'up', '--yes')
  const ready = ['get', 'daemonset', 'shop', '--output', 'jsonpath={.status.numberReady}']
  expect(await laptop.exec('andamio', 'kubectl', '--inventory', inventory, ...ready)).toBe('3')
  const sent = (await cloud.upstream.requests()).flatMap(line => {
    const [, digest, client] = /"GET \/v2\/shop\/\w+\/blobs\/(\S+) \S+" 200 .*"(\w+)\S*"$/.exec(line) ?? []
    return digest ? { digest, client } : []
  })
  // Four layers and three configurations.
  expect(sent.map(({ client }) => client)).toEqual(Array(7).fill('curl'))
  expect(new Set(sent.map(({ digest }) => digest)).size).toBe(7)
  expect(existsSync(join(laptop.home, '.cache/andamio/public-images'))).toBe(false)
})

step('a second up changes nothing', async () => expect(changedIds(await run(0, 'up'))).toEqual([]))

afterAll(async () => {
  checkip.close()
  await cloud.close()
  expect(await leftOfLab(name), 'left by the local hosts').toEqual([])
  await rm(folder, { recursive: true, force: true })
})
