/**
 * The removal of old builds, on a native host with the real registry and containerd. The cluster is a list of objects;
 * test/api/losses.e2e.ts has a real rollout history.
 */

import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, vi } from 'vitest'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { AndamioError } from '../../engine/errors.ts'
import { playRoles } from '../../engine/play/plays/play-roles.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { keyOf } from '../../engine/resource/converge.ts'
import { present } from '../../engine/resource/resource.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cluster } from '../../kube/api/cluster.ts'
import { imageContext } from '../../kube/images/context.ts'
import { push as pushImage } from '../../kube/images/image.ts'
import { basicAuthorization } from '../../kube/registry/authorization.ts'
import { pinBuilds, readBuildLog, updateBuildLog } from '../../kube/registry/builds.ts'
import { RegistryClient } from '../../kube/registry/client.ts'
import { labRegistry, openRegistryIdentity, pullLogin, registryFact } from '../../kube/registry/identity.ts'
import type { Image } from '../../kube/registry/oci-layout.ts'
import { retryingWriter } from '../../kube/registry/target.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { listUsedBuilds } from '../../lab/commands/backup/backup.ts'
import { recordBackup } from '../../lab/commands/backup/history.ts'
import { prepareRegistry, removeOldBuilds } from '../../lab/commands/up/old-builds.ts'
import { fillsExportFact } from '../../lab/steps/storage/export-move.ts'
import { builderFact } from '../../roles/images/builder.ts'
import { images } from '../../roles/images/role.ts'
import { registry } from '../../roles/registry/role.ts'
import { say } from '../support/log.ts'
import { startNativeHosts } from '../support/native-host.ts'
import { step } from '../support/step.ts'

vi.mock('../../kube/images/context.ts', { spy: true })
const probe = imageContext('probe', images.vars.platform)

const {
  hosts: [host],
  folder,
  remove,
} = await startNativeHosts(['nfs'])
const { address, endpoint } = host
const stateFolder = join(folder, 'state')
const identity = await openRegistryIdentity(stateFolder, 'test', address)
const { name, user, pushPort, pullPort } = labRegistry
const client = new RegistryClient({
  address,
  name,
  port: pushPort,
  ca: identity.ca,
  login: { user, password: identity.password },
})
const { push } = retryingWriter(client, new AbortController().signal)
afterAll(async () => {
  client.close()
  await remove()
})

const blobOf = (content: Buffer) => ({ content, digest: sha256(content), bytes: content.length })
const jsonOf = (value: object) => blobOf(Buffer.from(JSON.stringify(value)))
const typeOf = (part: string): string => `application/vnd.oci.image.${part}`
const describe = (part: string, { digest, content }: { digest: string; content: Buffer }) => ({
  mediaType: typeOf(part),
  digest,
  size: content.length,
})
const manifestOf = (part: string, fields: object) => ({
  mediaType: typeOf(part),
  ...jsonOf({ schemaVersion: 2, mediaType: typeOf(part), ...fields }),
})
const base = blobOf(randomBytes(100_000))

function makeImage(): Image {
  const layers = [base, blobOf(randomBytes(100_000))]
  const config = jsonOf({ os: 'linux', rootfs: { type: 'layers', diff_ids: layers.map(({ digest }) => digest) } })
  const fields = {
    config: describe('config.v1+json', config),
    layers: layers.map(layer => describe('layer.v1.tar', layer)),
  }
  return { manifest: manifestOf('manifest.v1+json', fields), blobs: [config, ...layers] }
}

const built: Image[] = []
const tagOf = (edit: number): string => sha256(String(edit)).slice(-16)
const imageOf = (edit: number) => built[edit] as Image
/** A Deployment has its current ReplicaSet and ten earlier ones. */
const history = (): number[] => [...built.keys()].slice(-12, -1)
const reader = {
  otherKinds: async () => [],
  list: async ({ kind }: { kind: string }) => (kind === 'ReplicaSet' ? history().map(tagOf) : []),
}

/** Returns the builds that the run removes, its failures and its warnings. */
async function perform(work: (run: Run) => Promise<void>, check = false): Promise<readonly string[]> {
  const log: string[] = []
  const run = createRun({
    options: { check },
    lab: { ...labOf(['nfs'], { registry: ['nfs'], storage: ['nfs'], cluster: ['nfs'] }), provider: 'docker' },
    provider: strictProvider({ nfs: { is: 'running', address, endpoint } }),
    stateFolder,
    known: { [registryFact]: identity, [systemsFact]: [] },
    connect: () => connectSsh('nfs', { ...endpoint, user: 'root' }, { retrySeconds: 60 }),
    emit(event) {
      if (event.type !== 'resource.end') return
      if (event.failure) log.push(JSON.stringify(event.failure))
      if (event.kind === 'old-builds') log.push(...event.changes.map(({ attribute }) => attribute))
    },
  })
  const api = run.hosts.api.bind(run.hosts)
  run.hosts.api = async target => (target.name === cluster.name ? present({ reader } as never) : api(target))
  await run.hosts.find()
  await work(run).catch(error => log.push(`failed: ${error}`))
  await run.close()
  return [...log, ...run.ending.reminders]
}

async function pushEdit(run: Run): Promise<void> {
  const edit = built.length - 1
  vi.mocked(imageContext).mockReturnValue({ ...probe, name: 'web', tag: tagOf(edit) })
  run.facts.set(builderFact, () =>
    pushImage({ push }, { name: 'web', tag: tagOf(edit) }, imageOf(edit)).then(() => true),
  )
  await prepareRegistry().perform(run)
  await playRoles(run, 'push', 'registry', false, [images])
}

const up = (run: Run): Promise<void> => pushEdit(run).then(() => removeOldBuilds().perform(run))

/** Each run must do what its plan says, and leave nothing for the next. */
async function edit(times: number): Promise<readonly string[]> {
  const all: string[] = []
  for (let count = 0; count < times; count++) {
    built.push(makeImage())
    const plan = await perform(up, true)
    expect(await perform(up)).toEqual(plan)
    if (plan.length > 0) expect(await perform(up)).toEqual([])
    all.push(...plan)
  }
  return all
}

/** containerd verifies every digest. Its content is kept apart by namespace. */
const pull = (references: readonly string[], namespace = randomBytes(4).toString('hex')) =>
  host.sh(sh`for reference in ${references}; do
  ctr --namespace ${namespace} content fetch --all-platforms --hosts-dir /root/hosts ${name}/"$reference" >/dev/null
done`)
const referenceOf = (edit: number): string => `web:${tagOf(edit)}`
const measure = async () => Number.parseInt(await host.sh('du -sk /var/lib/docker-registry'), 10)
const awaitRegistry = () =>
  host.sh(
    `curl -s --retry 30 --retry-delay 1 --retry-connrefused --cacert /root/ca.crt https://${address}:${pullPort}/v2/`,
  )

beforeAll(async () => {
  const header = `[header]\nAuthorization = "${basicAuthorization(pullLogin(identity.password))}"`
  const server = `server = "https://${address}:${pullPort}"\nca = "/root/ca.crt"\n${header}\n[host]`
  const isolated = 'version = 2\n[plugins."io.containerd.metadata.v1.bolt"]\ncontent_sharing_policy = "isolated"'
  await host.sh(sh`apt-get install -qy --no-install-recommends containerd docker-registry >/dev/null
echo ${isolated} >/etc/containerd/config.toml; systemctl restart containerd
mkdir -p /root/hosts/${name}; echo ${server} >/root/hosts/${name}/hosts.toml; echo ${identity.ca} >/root/ca.crt`)
  expect(await perform(run => playRoles(run, 'registry', 'nfs', true, [registry]))).toEqual([])
  await awaitRegistry()
})

/** References of the user and of a backup. */
const needed: string[] = []

step("old builds leave the registry and the node, and a user's images stay", async () => {
  await edit(6)
  const untagged = makeImage()
  const index = manifestOf('index.v1+json', { manifests: [describe('manifest.v1+json', imageOf(2).manifest)] })
  await push('web', 'handed-in', imageOf(0))
  await push('web', tagOf(1), makeImage())
  await push('web', 'index', { manifest: index, blobs: [] })
  await push('copy', 'v1', imageOf(3))
  await push('web', tagOf(-1), makeImage())
  await push('web', untagged.manifest.digest, untagged)
  const ofUser = [
    'web:handed-in',
    referenceOf(1),
    'web:index',
    'copy:v1',
    referenceOf(-1),
    `web@${untagged.manifest.digest}`,
  ]
  await pull([referenceOf(0), 'web:handed-in', referenceOf(4), `web@${imageOf(4).manifest.digest}`], 'k8s.io')

  await edit(34)
  const ofBackup = history()
  const time = new Date().toISOString()
  await perform(async run => pinBuilds(stateFolder, time, await listUsedBuilds(run)))
  await recordBackup({ stateFolder }, { file: 'moved.tar.age', time, hasVolumes: true })
  needed.push(...ofUser, ...ofBackup.map(referenceOf))
  await pull(ofUser)
  await expect(pull([referenceOf(4)])).rejects.toThrow('not found')
  const onNode = await host.sh('ctr --namespace k8s.io images list --quiet')
  expect(onNode.split('\n')).toEqual([`${name}/web:handed-in`, imageOf(0).blobs[0]?.digest])
})

step('nothing is removed while the cluster or the record of backups cannot be read', async () => {
  const list = vi.spyOn(reader, 'list').mockRejectedValue(new AndamioError({ code: 'api-refused', message: 'no list' }))
  expect(await edit(10)).toEqual([expect.stringMatching(/^Old builds stay.*no list/)])
  list.mockRestore()
  const file = join(stateFolder, 'backups.json')
  const text = await readFile(file)
  await writeFile(file, text.subarray(1))
  expect(await edit(10)).toEqual([])
  await writeFile(file, text)
})

/** Runs `script` ahead of the next collector. */
const beforeCollector = (script: string) =>
  host.sh(sh`cd /usr/local/bin; echo ${`#!/bin/sh\nrm "$0"; ${script}; exec /usr/bin/docker-registry "$@"`} >docker-registry
chmod +x docker-registry`)

step('a push during a collection is refused, and complete when it is repeated', async () => {
  await beforeCollector('touch /run/held; while [ -e /run/held ]; do sleep 0.1; done')
  const collecting = edit(10)
  await host.sh('until [ -e /run/held ]; do sleep 0.1; done', 120)
  // Its layers are about to be deleted.
  await expect(client.push('web', 'late', imageOf(45))).rejects.toThrow('ECONN')
  await pull(['web:handed-in'])
  await host.sh('rm /run/held')
  await push('web', 'late', imageOf(45))
  expect(await collecting).toContain(referenceOf(45))
  await pull(['web:late'])
})

step('a killed collector only warns, pushes work, and the next one completes the collection', async () => {
  await edit(9)
  await beforeCollector('kill -KILL $$')
  built.push(makeImage())
  expect(await perform(up)).toEqual([expect.stringMatching(/^Old builds could not be removed/)])
  expect(await edit(9)).toEqual([])
  const before = await measure()
  expect(await edit(1)).toHaveLength(20)
  expect(await measure()).toBeLessThan(before - 1900)
})

step('a run that ends after its push has recorded the build', async () => {
  built.push(makeImage())
  await perform(pushEdit)
  expect((await readBuildLog(stateFolder)).builds.at(-1)?.tag).toBe(tagOf(built.length - 1))
})

step('a full disk is collected before the push', async () => {
  await edit(3)
  await host.sh(`cd /var/lib; cp -a docker-registry kept; mount -t tmpfs -o size=20m none docker-registry
cp -a kept/. docker-registry; ! cat /dev/zero >docker-registry/filler; systemctl restart 'docker-registry*'`)
  await awaitRegistry()
  expect(await edit(1)).toEqual([16, 15, 14, 13, 12].map(age => referenceOf(built.length - 1 - age)))
  await pull([referenceOf(built.length - 1)])
  await host.sh('rm /var/lib/docker-registry/filler')
})

step('an upload that has filled the disk is removed, although no build is unused', async () => {
  const upload = '/var/lib/docker-registry/docker/registry/v2/repositories/large/_uploads/1'
  vi.spyOn(reader, 'list').mockResolvedValue([...built.keys()].map(tagOf))
  await host.sh(`mkdir -p ${upload}; ! cat /dev/zero >${upload}/data`)
  expect(await edit(1)).toEqual(['uploads'])
  await pull([referenceOf(built.length - 1)])
})

step('a push that fills the disk frees its space', async () => {
  const readFree = async () => Number(await host.sh('df --output=avail /var/lib/docker-registry | tail -1'))
  const before = await readFree()
  built.push({ ...makeImage(), blobs: [blobOf(randomBytes(25e6))] })
  expect((await perform(up)).join()).toContain('push-failed')
  built.pop()
  expect(await readFree()).toBeGreaterThanOrEqual(before)
})

step('a restore leaves no record of its push', async () => {
  const { builds } = await readBuildLog(stateFolder)
  built.push(makeImage())
  const log = await perform(run => {
    run.facts.set(fillsExportFact, true)
    return up(run)
  })
  expect([log, (await readBuildLog(stateFolder)).builds]).toEqual([[], builds])
})

step('over 200 pushes the size levels off, and the rollout history and the backup keep their images', async () => {
  const sizes = [await measure()]
  while (built.length < 200) sizes.push(await edit(40).then(measure))
  say(`KiB after every 40 pushes: ${sizes.join(', ')}`)
  expect(sizes.at(-1)).toBeLessThan(1.1 * Number(sizes[0]))
  await pull([...needed, ...[...history(), built.length - 1].map(referenceOf)])
})

step('a repair puts a collection off, but neither the name of a build nor the manifests of --watch do', async () => {
  async function editAfter(target: string, kind: string, options = {}): Promise<readonly string[]> {
    await updateBuildLog(stateFolder, ({ builds }) => ({ builds, pushesSinceCollection: 9 }))
    built.push(makeImage())
    return perform(async run => {
      await pushEdit(run)
      run.results.count(target, 'changed')
      run.results.changedOn(target).add(keyOf({ kind, id: 'web' }))
      await removeOldBuilds(options).perform(run)
    })
  }
  const oldest = (...ages: readonly number[]) => ages.map(age => referenceOf(built.length - 1 - age))
  await editAfter('nfs', 'built-names')
  expect(await editAfter('nfs', 'systemd-unit')).toEqual([])
  expect(await editAfter('nfs', 'built-names')).toEqual(oldest(13, 12))
  expect(await editAfter(cluster.name, 'manifest', { afterManifests: true })).toEqual(oldest(12))
})
