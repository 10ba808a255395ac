import { expect, test } from 'vitest'
import type { AnyObject, Pod, Service } from '../../api/objects.ts'
import { findScheme } from './ports.ts'

const metadata = { name: 'web', namespace: 'default', labels: { app: 'web' } }
const service = { metadata, spec: { selector: metadata.labels } } as unknown as Service
const ingress = (port: object, name = 'web') => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'Ingress',
  metadata,
  spec: { rules: [{ http: { paths: [{ backend: { service: { name, port } } }] } }] },
})
const route = (kind: string) => ({
  apiVersion: 'gateway.networking.k8s.io/v1',
  kind,
  metadata,
  spec: { rules: [{ backendRefs: [{ name: 'web', port: 32002 }] }] },
})

test.each<[string, { port?: object; container?: object; route?: object }, string | undefined]>([
  ['nothing', {}, undefined],
  ['the usual port of a web framework', { port: { port: 8080, targetPort: 8080 } }, undefined],
  ['port 80', { port: { port: 80 } }, 'http'],
  ['targetPort 443', { port: { targetPort: 443 } }, 'https'],
  ['its name', { port: { name: 'http-api' } }, 'http'],
  ['a name that only contains the word', { port: { name: 'nohttpd' } }, undefined],
  ["the name of the container's port", { container: { ports: [{ name: 'https', containerPort: 9 }] } }, 'https'],
  ['appProtocol', { port: { appProtocol: 'HTTP' } }, 'http'],
  ['another appProtocol on port 80', { port: { port: 80, appProtocol: 'mysql' } }, undefined],
  ['a probe', { container: { readinessProbe: { httpGet: { port: 9 } } } }, 'http'],
  ['a probe of another port', { container: { livenessProbe: { httpGet: { port: 10 } } } }, undefined],
  ['a TCP probe', { container: { readinessProbe: { tcpSocket: { port: 9 } } } }, undefined],
  ['an Ingress', { route: ingress({ number: 32002 }) }, 'http'],
  ['an Ingress, by the name of the port', { port: { name: 'a' }, route: ingress({ name: 'a' }) }, 'http'],
  ['an Ingress to another port', { route: ingress({ number: 1 }) }, undefined],
  ['an Ingress to another Service', { route: ingress({ number: 32002 }, 'other') }, undefined],
  ['an HTTPRoute', { route: route('HTTPRoute') }, 'http'],
  ['a TLSRoute', { route: route('TLSRoute') }, undefined],
])('the scheme of a port that is declared by %s', (_, { port, container = {}, route }, scheme) => {
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [container] } } as unknown as Pod
  const routes = (route ? [route] : []) as AnyObject[]
  expect(findScheme(service, { port: 32002, targetPort: 9, ...port }, [pod], routes)).toBe(scheme)
})
