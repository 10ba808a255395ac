import { expect, test, vi } from 'vitest'
import { writeLabProject } from '../../testing/plan-project.ts'
import { manifest } from '../testing/project.ts'

vi.setConfig({ testTimeout: 60_000 })

const ingress = (name: string, annotations: object) =>
  manifest('Service', name, { spec: { ports: [{ port: 80 }] } }) +
  manifest(
    'Ingress',
    name,
    { metadata: { name, annotations }, spec: { defaultBackend: { service: { name, port: { number: 80 } } } } },
    'networking.k8s.io/v1',
  )

test("the plan says why an Ingress is not served, and never names the lab's own class", async () => {
  const kong = ingress('api', { 'konghq.com/plugins': 'key-auth' })
  const nginx = ingress('admin', { 'nginx.ingress.kubernetes.io/auth-url': 'http://admin' })
  const { fatal } = await writeLabProject({ 'a.yaml': kong + nginx }).up({ env: { ANDAMIO_DOWNLOADS: 'off' } })
  expect(fatal).toEqual([
    expect.stringContaining('Ingress default/api is not served: Traefik cannot enforce its konghq.com/plugins'),
    expect.stringContaining('Ingress default/admin is not served: the lab has Traefik 3.7.1'),
  ])
})
