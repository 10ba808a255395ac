/**
 * The API server starts with the flags and files that the production report names, and they have their effect. The
 * report runs against it before and after; no lab is needed, and the kubelets are not a part of this proof. Needs root
 * and the mirror's programs.
 * npm run e2e -- production
 */

import assert from 'node:assert'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import type { AnyRole } from '../../engine/play/roles/role.ts'
import { type AnyResource, absent, flatResources, present } from '../../engine/resource/resource.ts'
import { write } from '../../engine/testing/files.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import type { ClusterWriter } from '../../kube/api/writer.ts'
import { stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { verifyLab } from '../../lab/commands/verify/verify.ts'
import hardening from '../../playbooks/hardening/role.mjs'
import { viewOf } from '../../roles/testing/role-fixture.ts'
import { begin, end, session } from '../support/api/stage.ts'
import { say } from '../support/log.ts'
import { runWithoutHosts } from '../support/monitoring/run.ts'
import { step } from '../support/step.ts'

const ids = ['CIS-audit', 'CIS-admission', 'CIS-pod-security']
/** Stands for the root of the control plane's host. */
const root = '/run/host'

const podOf = (namespace: string, name: string, command: readonly string[] = []): AnyObject => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { namespace, name, labels: { component: name } },
  spec: { nodeName: 'cp', containers: [{ name, image: name, command, imagePullPolicy: 'Never' }] },
})

/** Starts an API server, and creates the mirror pod that a kubelet would. */
async function startApi(flags: readonly string[]): Promise<ClusterWriter> {
  await begin(flags.map(flag => flag.replace('=/', `=${root}/`)))
  const api = session.writer
  await api.create(podOf('kube-system', 'kube-apiserver', ['kube-apiserver', ...flags]))
  return api
}

async function report(reader: ClusterWriter) {
  const readOn = async (_: string, script: string) =>
    present(execFileSync('sh', ['-c', script], { encoding: 'utf8', stdio: 'pipe' }))
  const { run, events } = runWithoutHosts({ reader, lab: {}, folder: root, controlPlanes: ['cp'], readOn })
  await verifyLab({ production: true, disturb: false, ids })
    .perform(run)
    .catch(error => assert(events.length > 0, `the report ran: ${error.stack}`))
  const lines = events.filter(event => event.type === 'check.end')
  for (const { id, passed, saw } of lines) say(`${passed ? 'met' : 'not met'}  ${id}: ${saw}`)
  return {
    results: lines.map(({ passed }) => passed),
    values: events.find(event => event.type === 'notice')?.data?.values,
  }
}

function writeFilesOfRole(exemptNamespaces: readonly string[]): void {
  const role = hardening as unknown as AnyRole
  const resources: readonly AnyResource[] = flatResources(
    role.resources({ exemptNamespaces }, viewOf({ host: 'cp' })),
    role.name,
  )
  for (const { id, texts } of resources.filter(({ kind }) => kind === 'file'))
    write(join(root, id), String(texts?.(absent)[0]?.after))
}

let values: unknown
step("with kubeadm's defaults, the lines fail and name their values", async () => {
  const api = await startApi([])
  await api.create(podOf('default', 'old'))
  const before = await report(api)
  expect(before.results, 'results').toEqual([false, false, false])
  values = before.values
})
step('with those values they pass, and the API server does what they promise', async () => {
  writeFilesOfRole(stringsAt(values, 'vars.hardening.exemptNamespaces'))
  const flags = Object.entries(valuesAt(values, 'vars.control-plane.apiServerFlags')[0] ?? {})
  const api = await startApi(flags.map(([name, value]) => `--${name}=${value}`))
  expect(await report(api), 'the report').toEqual({ results: [true, true, true] })

  await api.create(podOf('default', 'old'))
  const exempt = await api.get({ apiVersion: 'v1', kind: 'Pod', namespace: 'default', name: 'old' })
  expect(stringsAt(exempt, 'spec.containers.imagePullPolicy'), 'the pull policy in an exempt namespace').toEqual([
    'Always',
  ])
  const metadata = { namespace: 'default', name: 'audited' }
  await api.create({ apiVersion: 'v1', kind: 'Secret', metadata, stringData: { password: 'open sesame' } })
  const readLog = () => readFileSync(join(root, 'var/log/kubernetes/audit.log'), 'utf8')
  await api.until('the audit log', 30, async () => readLog().includes('"name":"audited"') || 'it lacks the Secret')
  assert(!/sesame|b3BlbiBzZXNhbWU/.test(readLog()), "the audit log lacks the Secret's value")
})

afterAll(end)
