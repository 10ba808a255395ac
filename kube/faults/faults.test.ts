import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { write } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { flags, patchFor, replaceFlagScript } from './faults.ts'

const root = useEmptyFolder()

test('a patch names only its field, but repeats a whole list', () => {
  const ports = [{ port: 53 }, { port: 80, targetPort: 8080 }]
  const service = { spec: { selector: { app: 'web', tier: 'front' }, ports } }
  expect(patchFor(service, ['spec', 'selector', 'app'], null)).toEqual({ spec: { selector: { app: null } } })
  expect(patchFor(service, ['spec', 'ports', 1, 'targetPort'], 9)).toEqual({
    spec: { ports: [{ port: 53 }, { port: 80, targetPort: 9 }] },
  })
  const pod = { containers: [{ name: 'dns', resources: { limits: { memory: '1Gi' } } }] }
  expect(patchFor(pod, ['containers', 0, 'resources', 'requests', 'cpu'], '9')).toEqual({
    containers: [{ name: 'dns', resources: { limits: { memory: '1Gi' }, requests: { cpu: '9' } } }],
  })
})

test('one flag is misspelled, and the undo restores the manifest exactly, also twice', () => {
  const paths = nodePaths(root)
  const manifest = `${paths.manifests}/kube-scheduler.yaml`
  const original = '    - --authentication-kubeconfig=/a\n    - --kubeconfig=/a\n'
  const replace = (from: string, to: string): string => {
    execFileSync('sh', ['-euc', replaceFlagScript('kube-scheduler', from, to, paths)])
    return readFileSync(manifest, 'utf8')
  }
  write(manifest, original)
  expect(replace(flags.right, flags.wrong)).toBe('    - --authentication-kubeconfig=/a\n    - --kubeconfg=/a\n')
  expect([replace(flags.wrong, flags.right), replace(flags.wrong, flags.right)]).toEqual([original, original])
  expect(readdirSync(paths.kubernetes, { recursive: true })).toEqual(['manifests', 'manifests/kube-scheduler.yaml'])
})
