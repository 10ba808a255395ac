import { createServer } from 'node:https'
import { connect } from 'node:net'
import { expect, test } from 'vitest'
import { listen } from '../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../engine/pki/x509.ts'
import type { Run } from '../engine/play/run/run.ts'
import { ingressVars } from '../roles/load-balancer/ingress-vars.ts'
import { requestSite } from './site-address.ts'

/** Returns where the request went. */
async function requestWith(status: number): Promise<readonly string[]> {
  const { key, certificate: cert } = await createServerCertificate(
    await createCaCertificate('lab', 1),
    ['shop.lab.test'],
    1,
  )
  const route: string[] = []
  const port = await listen(
    createServer({ key, cert }, ({ headers, url }, response) => {
      route.push(`${headers.host}${url}`)
      response.writeHead(status).end()
    }),
  )
  const ports = {
    addressOf: (node: string) => node,
    async connect(node: string, nodePort: number) {
      route.push(`${node}:${nodePort}`)
      return connect(port, '127.0.0.1')
    },
  }
  const run = {
    ports,
    signal: new AbortController().signal,
    view: () => ({ varsOf: () => ingressVars, lab: { fact: () => ({ value: [] }) } }),
  }
  await requestSite(run as unknown as Run, 'worker2', 'shop', '/readyz')
  return route
}

test.each([200, 302, 401])('an application that answers %i through the node is served', async status => {
  expect(await requestWith(status)).toEqual(['worker2:30443', 'shop.lab.test:30443/readyz'])
})

test.each([404, 502, 503])("the ingress controller's %i is a failure", async status => {
  await expect(requestWith(status)).rejects.toThrow(`GET https://shop.lab.test:30443/readyz: ${status}`)
})
