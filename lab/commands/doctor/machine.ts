import { access, constants, readdir, readFile } from 'node:fs/promises'
import { release } from 'node:os'
import { dirname, join } from 'node:path'
import { exitCode } from '../../../engine/errors.ts'
import type { HostFieldsOf } from '../../../engine/inventory/provider-fields.ts'
import { daysLeft } from '../../../engine/pki/renewal.ts'
import { isUnreachable } from '../../../engine/play/ending/stop.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { isRoot } from '../../../engine/process/identity.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { formatGiB } from '../../../engine/state/layout.ts'
import { isUrl } from '../../../mirror/archive/published.ts'
import { findUnreachableServer, probeServer } from '../../../mirror/build-servers.ts'
import { checkCacheFolder } from '../../../mirror/cache-folder.ts'
import { checkMachine } from '../../../mirror/debian.ts'
import { expectedTime } from '../../../mirror/progress.ts'
import { describeOrigins, findOrigins, withoutDownloads } from '../../../mirror/releases/origins.ts'
import { describeChoice, findChoice } from '../../../providers/local/hypervisor.ts'
import { currentValue, maxMapCount, requiredMapCount } from '../../../providers/local/shared-sysctl.ts'
import { supportWarnings } from '../../inventory/lab-validation.ts'
import { listAddOnDownloads } from '../../steps/sources/add-ons.ts'
import { checkImageBuilder } from '../../steps/sources/image-builder.ts'
import {
  describeImport,
  findArchiveToImport,
  planImages,
  planMirror,
  withOptionalSteps,
} from '../../steps/sources/mirror.ts'

const diskToBuild = 10 * 2 ** 30

/** Checks of this machine: problems that would stop an `up`. */
export const machineChecks: readonly Check[] = [
  {
    id: 'machine',
    title: 'This machine',
    async look() {
      const { version } = JSON.parse(await readFile(new URL('../../../package.json', import.meta.url), 'utf8'))
      const proxies = Object.keys(process.env).filter(name => /^(https?|all|no)_proxy$/i.test(name))
      const system = `${process.platform}/${process.arch} ${release()}`
      return `andamio ${version}, Node ${process.versions.node}, ${system}, ${proxies.join(' ') || 'no proxy'}`
    },
  },
  {
    id: 'provider',
    title: 'This machine can create the hosts',
    async look(run) {
      const blockers = (await run.provider.findBlockers?.()) ?? []
      const fixes = new Set(blockers.flatMap(({ next }) => next ?? []))
      expect(blockers.length === 0, blockers.map(describeFailure).join('; '), [...fixes].join(' ') || undefined)
      const verdict = `provider ${run.provider.name} reports no problem`
      return run.provider.name === 'local' ? `${verdict}. ${describeChoice(findChoice(run))}` : verdict
    },
  },
  {
    id: 'limits',
    title: 'The kernel limits of this machine are high enough',
    async look({ lab, provider }) {
      if (lab.provider === 'docker') return 'new hosts raise the inotify limits of their machine when they start'
      if (lab.provider !== 'local') return `not needed for provider ${lab.provider}`
      expect(process.platform === 'linux', 'local hosts need Linux')
      const { name } = maxMapCount
      const [has, needs] = [
        await currentValue(maxMapCount),
        requiredMapCount(lab.hosts.map(({ size }) => size as HostFieldsOf<'local'>)),
      ]
      if (has >= needs) return `${name} is ${has}`
      if (!isRoot()) return `${name} is ${has}; the sudo setup command raises it to ${needs}`
      const running = [...(await provider.find()).values()].some(({ is }) => is === 'running')
      const next = `Run up: it raises the limit to ${needs}.`
      expect(!running, `${name} is ${has}, so programs on the hosts may hang`, next)
      return `${name} is ${has}; up raises it to ${needs}, and down restores it when the last lab is removed`
    },
  },
  {
    id: 'mirror',
    title: 'The mirror is built, or can be built',
    async look(run) {
      if (run.lab.provider !== 'local') return `not needed for provider ${run.lab.provider}`
      const plan = await planMirror(run)
      const missing = withOptionalSteps(run, plan)
      const steps = [...new Set([...plan.steps, ...missing])]
      if (missing.length === 0) return `all ${steps.length} parts are built`
      const archive = await findArchiveToImport(run)
      // If this machine still needs the provider's setup, the `provider` check reports that.
      if (!archive && !(await run.provider.findSetup?.())) await checkMachine()
      if (!archive) checkCacheFolder(cacheFolder(), missing)
      const free = await freeBytesAt(cacheFolder())
      const [has, needs] = [formatGiB(free), formatGiB(diskToBuild)]
      const next = `Free some space there, or set XDG_CACHE_HOME to a folder on a larger disk.`
      expect(free >= diskToBuild, `${has} are free in ${cacheFolder()}, and building takes up to ${needs}`, next)
      if (archive && isUrl(archive.archive)) await expectNetwork(() => probeServer(archive.archive, run.signal))
      if (archive) return `it will be ${describeImport(archive)}`
      const [origins] = await Promise.all([
        findOrigins([...missing, ...listAddOnDownloads(run)], run.signal),
        expectNetwork(() => findUnreachableServer(missing, run.signal)),
      ])
      const time = expectedTime([...withoutDownloads(missing, origins), planImages(run, origins)])
      return [
        `${missing.length} of ${steps.length} parts must still be built, which takes ${time} with the images.`,
        ...describeOrigins(origins),
      ].join(' ')
    },
  },
  {
    id: 'images',
    title: "The lab's images can be built",
    async look(run) {
      const verdict = await checkImageBuilder(run)
      // A missing part of the mirror has had its own verdict.
      const isLeft = run.lab.provider === 'local' && !run.lab.mirror && (await planMirror(run)).missing.length === 0
      if (isLeft) await expectNetwork(() => findUnreachableServer([planImages(run)], run.signal))
      return verdict
    },
  },
  {
    id: 'state',
    title: 'The state folder is writable',
    async look({ stateFolder }) {
      const folder = await findExistingAncestor(stateFolder)
      const isWritable = await access(folder, constants.W_OK | constants.X_OK).then(
        () => true,
        () => false,
      )
      expect(
        isWritable,
        `${folder} is not writable`,
        'Run as a user who may write there, or set XDG_STATE_HOME to another folder.',
      )
      return stateFolder
    },
  },
  {
    id: 'held',
    title: 'No other run holds the lab',
    async look({ heldBy }) {
      const holder = heldBy && `${heldBy.playbook}, by ${heldBy.who} since ${heldBy.since}`
      expect(holder === undefined, `locked by ${holder}`, 'Wait until it ends; its process runs on this machine.')
      return 'not locked'
    },
  },
  {
    id: 'certificates',
    title: "The lab's own certificates are valid",
    async look({ stateFolder }) {
      const found = await certificatesIn(stateFolder)
      const [soonest] = found
      if (soonest === undefined) return 'there are none yet'
      const next = 'up renews server certificates. If a CA has expired, run down, then up.'
      expect(soonest.days > 0, `${soonest.path} has expired`, next)
      return `${counted(found.length, 'certificate')}, the first expires in ${Math.floor(soonest.days)} days`
    },
  },
  {
    id: 'versions',
    title: 'The versions are supported',
    // The end of support does not stop `up`, but is reported.
    look: async ({ lab }) => supportWarnings(lab).join(' ') || 'for at least 60 more days',
  },
]

async function expectNetwork(findProblem: () => Promise<string | undefined>): Promise<void> {
  const problem = process.env.ANDAMIO_NO_REGISTRY_CHECK ? undefined : await findProblem()
  const next =
    'Connect this machine, or set HTTPS_PROXY (docs/guides/network.md). Offline, import a mirror archive (docs/guides/local.md#the-mirror).'
  expect(problem === undefined, `the lab has yet to be built, which needs the network (${problem})`, next)
}

const describeFailure = ({ message, cause }: Failure): string => `${message}${cause === undefined ? '' : `: ${cause}`}`

async function findExistingAncestor(path: string): Promise<string> {
  const exists = await access(path).then(
    () => true,
    () => false,
  )
  return exists || path === dirname(path) ? path : findExistingAncestor(dirname(path))
}

/** Sorted by expiry, soonest first. */
async function certificatesIn(folder: string): Promise<readonly { path: string; days: number }[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => [])
  const files = entries.filter(entry => entry.isFile() && /\.(crt|pem)$/.test(entry.name))
  const found = files.map(async ({ parentPath, name }) => {
    const path = join(parentPath, name)
    const text = await readFile(path, 'utf8')
    const certificates = text.match(/-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g) ?? []
    return certificates.map(one => ({ path, days: daysLeft(one) }))
  })
  return (await Promise.all(found)).flat().sort((one, other) => one.days - other.days)
}

/** Hosts that accept an SSH login, even if a play has failed on them. */
export const reachableHosts = (run: Pick<Run, 'lab' | 'hosts' | 'results'>): readonly string[] =>
  run.lab.hosts
    .map(({ name }) => name)
    .filter(
      name =>
        run.hosts.found.get(name)?.is === 'running' && !isUnreachable(run.results.failures.get(name) ?? exitCode.done),
    )
