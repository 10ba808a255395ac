import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { noOtherTargets } from '../engine/play/testing/reach.ts'
import type { Reach } from '../engine/resource/probe.ts'
import { type Answer, absent, present, unknown } from '../engine/resource/resource.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { parseAdminConf } from './api/cluster.ts'
import { writeKubeconfig } from './kubeconfig.ts'

const folder = useEmptyFolder()

const base64 = (text: string): string => Buffer.from(text).toString('base64')
/** As kubeadm writes it. */
const adminConf = `apiVersion: v1
clusters:
- cluster:
    certificate-authority-data: ${base64('the CA')}
    server: https://10.0.0.10:6443
  name: lab
contexts:
- context:
    cluster: lab
    user: kubernetes-admin
  name: kubernetes-admin@lab
current-context: kubernetes-admin@lab
kind: Config
users:
- name: kubernetes-admin
  user:
    client-certificate-data: ${base64('the certificate')}
    client-key-data: ${base64('the key')}
`
const reach = (answer: Answer<string>, address = '198.51.100.7'): Reach => ({
  lab: 'lab',
  stateFolder: folder,
  hostsOf: () => ['cp'],
  addressOf: () => address,
  readOn: async () => answer,
  ...noOtherTargets,
})

describe('the kubeconfig', () => {
  test('has the lab, its address and the server name, and mode 0600 under any umask', async () => {
    const path = join(folder, 'kubeconfig')
    const before = process.umask(0)
    await writeKubeconfig(reach(present(adminConf)), path, 'Build it.').finally(() => process.umask(before))
    expect(statSync(path).mode & 0o777).toBe(0o600)
    expect(parse(readFileSync(path, 'utf8'))).toMatchObject({
      'current-context': 'lab',
      clusters: [{ cluster: { server: 'https://198.51.100.7:6443', 'tls-server-name': 'kubernetes' } }],
    })
    expect(parseAdminConf(readFileSync(path, 'utf8'))).toEqual({ ...parseAdminConf(adminConf), clusterName: 'lab' })
  })

  test('is overwritten if it is ours, even after the cluster has changed', async () => {
    const path = join(folder, 'kubeconfig')
    await writeKubeconfig(reach(present(adminConf)), path, 'Build it.')
    await writeKubeconfig(reach(present(adminConf), '2001:db8::7'), path, 'Build it.')
    expect(readFileSync(path, 'utf8')).toContain('https://[2001:db8::7]:6443')
  })

  test.each([
    ['one of another cluster', adminConf, 'That file is a kubeconfig of another cluster'],
    ['one in JSON', JSON.stringify(parse(adminConf)), 'That file is a kubeconfig of another cluster'],
    ["another lab's", '# Written by andamio for the lab "labs"; ...\n', 'That file is the kubeconfig of the lab labs'],
    ['a file that is not a kubeconfig', 'hello\n', 'That file exists and is not a kubeconfig'],
  ])('does not overwrite %s, and reports what it is', async (_, text, what) => {
    const path = join(folder, 'config')
    writeFileSync(path, text)
    await expect(writeKubeconfig(reach(present(adminConf)), path, 'Build it.')).rejects.toMatchObject({
      failure: { code: 'kubeconfig-not-ours', message: `${what}, and was not overwritten`, place: path },
    })
    expect(readFileSync(path, 'utf8')).toBe(text)
  })
})

test.each([
  ['there is no cluster', absent, 69],
  ['its host does not answer', unknown('no answer'), 69],
  ['its admin.conf is incomplete', present('apiVersion: v1\nclusters:\n- cluster:\n    server: https://'), 69],
])('writes nothing if %s', async (_, answer, exit) => {
  const path = join(folder, 'kubeconfig')
  await expect(writeKubeconfig(reach(answer), path, 'Build it.')).rejects.toMatchObject({
    failure: { code: 'no-cluster', next: 'Build it.' },
    exit,
  })
  expect(() => statSync(path)).toThrow()
})
