/** A part is one run of Ginkgo with a list of tests and a time limit. */

import assert from 'node:assert'
import { createWriteStream, existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { runProgram } from '../../../engine/process/run.ts'
import { say } from '../log.ts'
import { imageRepository } from './images.ts'
import { inNamespaceOf, type Lab } from './lab.ts'
import { type Attempt, readReport, reportSuffix } from './results.ts'

/** Short tests that use every image and every SIG, and each program of an image that others depend on. */
const sample = [
  'Aggregator Should be able to support the 1.17 Sample API Server', // sample-apiserver
  'ReplicationController should test the lifecycle', // nginx
  'Deployment RecreateDeployment should delete old pods', // agnhost 2.55
  'StatefulSetBasic] should have a working scale subresource', // /localhost.crt
  'Conformance Tests should have at least two untainted nodes',
  'ServiceAccounts should mount an API token into pods',
  'Update Demo should create and stop a replication controller', // nautilus
  'Events should manage the lifecycle of an event',
  'DNS should provide DNS for services', // glibc-dns-testing, dig
  'Services should be able to create a functioning NodePort service', // nc
  'should execute poststart exec hook properly', // curl
  'ConfigMap should be consumable as environment variable names with various prefixes', // busybox: sh
  'should not write to root filesystem', // busybox: /bin/sh
  'ImageVolume should succeed with pod and pull policy of Always', // kitten
  'should not allow privilege escalation when false', // nonewprivs
  'LimitRange should list, patch and delete a LimitRange by collection',
  'EmptyDir volumes should support (non-root,0644,tmpfs)',
]

/** The tests of the first part. Throws if upstream has renamed one. */
export const sampleOf = (names: readonly string[]): readonly string[] =>
  sample.map(words => {
    const [name, ...others] = names.filter(name => name.includes(words))
    assert(name !== undefined && others.length === 0, `exactly one test has "${words}" in its name`)
    return name
  })

export interface PartOptions {
  readonly lab: Lab
  readonly kubeconfig: string
  /** Folders of the built steps: with e2e.test and ginkgo, and with kubectl. */
  readonly suiteFolder: string
  readonly kubectlFolder: string
  readonly resultsFolder: string
  readonly scratch: string
  /** Number of tests at once. Ginkgo runs the serial ones alone, after all others. */
  readonly procs: number
  /** Ends the part early, with a report. */
  readonly signal: AbortSignal
}

/** Of a part's time, this much is left for tests that were cut off to clean up, and for the report. */
export const cleanupSeconds = 60

const escapeRegExp = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')

/** Runs tests in random order until they or the seconds end. Report and log stay in the folder of results. */
export async function runPart(
  names: readonly string[],
  seconds: number,
  options: PartOptions,
): Promise<readonly Attempt[]> {
  const { lab, suiteFolder, kubectlFolder, resultsFolder, scratch } = options
  const part = new Date().toISOString().replaceAll(':', '')
  const [report, logFile] = [reportSuffix, '.log'].map(suffix => join(resultsFolder, part + suffix)) as [string, string]
  const repositories = join(scratch, 'repositories.yaml')
  await writeFile(repositories, `promoterE2eRegistry: ${imageRepository}\n`)
  const ginkgo = [
    ...[`--procs=${options.procs}`, `--timeout=${seconds - cleanupSeconds}s`, '--grace-period=15s'],
    ...['--no-color', '--silence-skips', '--label-filter=Conformance'],
    ...[`--output-dir=${resultsFolder}`, `--json-report=${part}${reportSuffix}`],
    ...names.map(name => `--focus=^Kubernetes e2e suite ${escapeRegExp(name)}$`),
  ]
  const e2e = [
    ...['--provider=skeleton', '--disable-log-dump', `--e2e-output-dir=${scratch}`],
    ...[`--kubeconfig=${options.kubeconfig}`, `--kubectl-path=${join(kubectlFolder, 'kubectl')}`],
  ]
  say(`log: ${logFile}`)
  const log = createWriteStream(logFile)
  const [prefix, ...args] = inNamespaceOf(lab)
  await runProgram(
    prefix,
    [...args, join(suiteFolder, 'ginkgo'), ...ginkgo, join(suiteFolder, 'e2e.test'), '--', ...e2e],
    {
      cwd: scratch,
      // Nothing else of this environment, which may name a proxy or another cluster.
      env: { PATH: `${kubectlFolder}:${process.env.PATH}`, HOME: scratch, KUBE_TEST_REPO_LIST: repositories },
      ownGroup: true,
      signal: options.signal,
      timeoutSeconds: seconds,
      graceSeconds: cleanupSeconds,
      onOutput: chunk => log.write(chunk),
    },
  )
  await new Promise(resolve => log.end(resolve))
  assert(existsSync(report), `Ginkgo has written a report; see ${logFile}`)
  return readReport(report)
}
