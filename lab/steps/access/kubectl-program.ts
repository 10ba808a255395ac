// Finds or fetches a kubectl that suits the cluster. It never comes from a host, which is not trusted.
import { existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import { areDownloadsOff } from '../../../engine/connection/downloads-setting.ts'
import { httpGet } from '../../../engine/connection/http-get.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { foldersIn } from '../../../engine/state/layout.ts'
import { tryTool } from '../../../kube/images/tool.ts'
import { cacheFile, downloadInto } from '../../../kube/manifest/read/renderers.ts'
import { minorOf } from '../../../kube/versions.ts'
import { findInstalledKubectl, isWithinSkew, readClientVersion } from './installed-kubectl.ts'

/** Offline, each command waits this long before it uses the control plane's kubectl. */
const answerSeconds = 5

export interface KubectlChoice {
  readonly program?: string
  /** Why there is no program, or only an unsupported one. */
  readonly problem?: string
}

/** The installed kubectl if it supports the version of the control plane `host`, or else one of that version. */
export async function chooseKubectl(run: Run, host: string): Promise<KubectlChoice> {
  const installed = await findInstalledKubectl()
  const [client, server] = await Promise.all([installed && readClientVersion(installed), readVersionOf(run, host)])
  if (installed && (!client || !server || isWithinSkew(client, server))) return { program: installed }
  try {
    if (server === undefined) throw new Error(`${host} does not report its version of Kubernetes`)
    return { program: await installKubectl(server, run.signal) }
  } catch (error) {
    run.signal.throwIfAborted()
    const failed = `could not be downloaded: ${(error as Error).message}`
    return installed
      ? {
          program: installed,
          problem: `Your kubectl ${client} does not support Kubernetes ${server}, and another ${failed}`,
        }
      : { problem: `kubectl is not installed here, and ${failed}` }
  }
}

async function readVersionOf(run: Run, host: string): Promise<string | undefined> {
  const answer = await run.reach().readOn(host, 'dpkg-query --show kubeadm')
  return answer.is === 'present' ? /\d+\.\d+\.\d+/.exec(answer.state)?.[0] : undefined
}

/** Returns the program's path in the cache. Throws if neither the mirror nor `server` has it. */
export const installKubectl = (version: string, signal: AbortSignal, server = 'https://dl.k8s.io'): Promise<string> =>
  cacheFile(
    `kubectl/${version}/kubectl`,
    async scratch =>
      (await unpackFromMirror(version, scratch)) ?? download(`${server}/release/v${version}`, scratch, signal),
  )

/** Any build of the mirror's repository will do, also one from an archive. */
async function unpackFromMirror(version: string, scratch: string): Promise<string | undefined> {
  const mirror = join(cacheFolder(), 'mirror')
  const path = `pkgs.k8s.io/core:/stable:/v${minorOf(version)}/deb/amd64/kubectl_${version}-1.1_amd64.deb`
  const deb = foldersIn(mirror)
    .filter(name => /^apt(-\d+)*$/.test(name))
    .flatMap(name => foldersIn(join(mirror, name)).map(key => join(mirror, name, key, path)))
    .find(existsSync)
  if (!deb) return undefined
  const { code } = await tryTool('dpkg-deb', ['--extract', deb, scratch], { timeoutSeconds: 120 })
  return code === 0 ? join(scratch, 'usr/bin/kubectl') : undefined
}

/** The layout is that of https://kubernetes.io/docs/tasks/tools/. */
async function download(release: string, scratch: string, signal: AbortSignal): Promise<string> {
  if (areDownloadsOff()) throw new Error('ANDAMIO_DOWNLOADS is off')
  const url = `${release}/bin/${process.platform}/${process.arch === 'x64' ? 'amd64' : process.arch}/kubectl`
  const { ok, status, body } = await httpGet(`${url}.sha256`, AbortSignal.timeout(answerSeconds * 1000))
  if (!ok) throw new Error(`${url}.sha256: HTTP status ${status}`)
  const checksum = String(body).trim()
  if (!/^[0-9a-f]{64}$/.test(checksum)) throw new Error(`${url}.sha256 is not a checksum`)
  process.stderr.write(`Downloading ${url} (about 60 MB, once)\n`)
  const program = await downloadInto(scratch, url, signal)
  if ((await hashOfFile(program, 'sha256', 'hex')) !== checksum)
    throw new Error(`${url} does not have its published checksum`)
  const handle = await open(program, 'r+')
  await Promise.all([handle.chmod(0o755), handle.sync()]).finally(() => handle.close())
  return program
}
