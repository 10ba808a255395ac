import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import {
  scene,
  showCommand,
  showHostCommand,
  showKubectl,
  showOutput,
  withCommands,
} from '../../../../kube/checks/scene.ts'
import { describeClientFailure, startClient } from './client.ts'
import { loadBalancing } from './connections.ts'
import { onStorageHost } from './durability.ts'
import { type FileManagerFixture, failOnClientError } from './fixture.ts'
import { replacement } from './replacement.ts'
import { sharedStorageLocation } from './storage.ts'

/** Columns like those of `-o wide`, which is too wide for a terminal. */
const podColumns = '-o custom-columns=POD:.metadata.name,PHASE:.status.phase,ADDRESS:.status.podIP,NODE:.spec.nodeName'
const volumeColumns =
  '-o custom-columns=VOLUME:.metadata.name,CLAIM:.spec.claimRef.name,SERVER:.spec.nfs.server,FOLDER:.spec.nfs.path'
const servers = `get pods --selector app=server ${podColumns}`

/** The presentation, scene by scene: each command as a user would type it, and its output. */
export function demoScenes(fixture: FileManagerFixture): readonly Check[] {
  const { run } = fixture
  const [first = '', ...others] = fixture.files.map(({ name }) => name)
  const [node = ''] = fixture.nodes
  const another = fixture.nodes.at(-1) ?? ''
  const [deletionCheck, newServerCheck] = replacement(fixture)
  const kubectl = (args: string) => showKubectl(run, args)
  const client = (address: string, args: readonly string[], subfolder?: string) =>
    showClientCommand(fixture, address, args, subfolder)
  const scenes = [
    scene('S1-A1', 'The cluster', () => kubectl('get nodes')),
    scene('S1-A3', 'A broker, three servers', async () => {
      await kubectl('get deployments,services')
      await kubectl(`get pv ${volumeColumns}`)
    }),
    scene('S1-A4', 'On different workers', () => kubectl(`get pods ${podColumns}`)),
    scene('S1-A7', 'The broker knows the servers', () =>
      // Up to 0.7.0, the broker logged each client.
      kubectl("logs deployment/broker-deployment | grep -v 'client connected' | tail -n 20"),
    ),
    scene('S1-A10', 'A client connects through any node', async () => {
      for (const address of fixture.nodes) await showSession(fixture, address)
    }),
    scene('S1-A11', 'The files of this machine', () => client(node, ['ls'])),
    scene('S1-A12', 'The files of the server, before', () => client(node, ['lls'])),
    scene('S1-A13', 'One file is uploaded', async () => {
      await client(node, ['upload', first])
      await client(node, ['lls'])
    }),
    scene('S1-A14', 'The other files are uploaded', async () => {
      for (const name of others) await client(node, ['upload', name])
      await client(node, ['lls'])
    }),
    withCommands(onStorageHost(fixture), async () => {
      const { host, folder } = sharedStorageLocation(run)
      await showHostCommand(run, host, `ls -la ${folder}`)
    }),
    scene('S1-A16', 'A second client sees them through another node', async () => {
      await showSession(fixture, another)
      await client(another, ['lls'], 'second')
    }),
    scene('S1-A17', 'The second client downloads a file', async () => {
      await client(another, ['download', first], 'second')
      const content = await readFile(join(await fixture.ensureSubfolder('second'), first), 'utf8')
      showCommand(run, `cat ${first}`)
      showOutput(run, content)
      expect(content === fixture.files[0]?.content, `the download differs from the upload: ${content}`)
    }),
    withCommands(loadBalancing(fixture), () => kubectl('logs --selector app=server --prefix --tail 3')),
    ...(deletionCheck
      ? [
          withCommands(
            deletionCheck,
            () => kubectl(servers),
            () => kubectl(servers),
          ),
        ]
      : []),
    ...(newServerCheck ? [withCommands(newServerCheck, () => client(node, ['lls']))] : []),
  ]
  return scenes.map(failOnClientError)
}

/** Starts and ends a session; the client itself prints the name of the server. */
async function showSession(fixture: FileManagerFixture, node: string): Promise<void> {
  showCommand(fixture.run, `clienteFileManager ${node}`)
  const result = await startClient(fixture, node, { commands: ['exit'], json: false })
  showOutput(fixture.run, `${result.stderr}${result.stdout}> exit`)
  expect(result.exit === 0, describeClientFailure(result))
}

async function showClientCommand(
  fixture: FileManagerFixture,
  node: string,
  args: readonly string[],
  subfolder = 'client',
): Promise<void> {
  showCommand(fixture.run, `clienteFileManager ${node} ${args.join(' ')}`)
  const result = await startClient(fixture, node, { args, subfolder, json: false })
  showOutput(fixture.run, result.stderr + result.stdout)
  expect(result.exit === 0, describeClientFailure(result))
}
