import * as http from 'node:http'
import * as https from 'node:https'
import { createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, expect, test } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { firewalledHost } from '../../engine/play/testing/ports.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { resolveAt } from './dns.ts'
import { sendRequest } from './http.ts'

suiteNeeds('ssh-keygen')

describe.runIf(needs('root', '/usr/sbin/sshd'))('checks of a host of which only SSH is reachable', () => {
  const host = firewalledHost()
  const options = () => ({
    run: { ports: host.ports(), signal: new AbortController().signal },
    address: host.publicAddress,
    limitMs: 60_000,
  })

  test('send and receive large bodies', async () => {
    const port = await listen(http.createServer(async (request, response) => response.end(await text(request))))
    const body = Array.from({ length: 80 }, () => Buffer.alloc(65_536, 'x'))
    const response = await sendRequest('PUT', `http://shop.lab.test:${port}/`, { ...options(), body })
    expect((await text(response)).length).toBe(80 * 65_536)
  })

  test('verify the certificate for the name in the URL', async () => {
    const authority = await createCaCertificate('lab', 1)
    const { key, certificate: cert } = await createServerCertificate(authority, ['shop.lab.test'], 1)
    const port = await listen(https.createServer({ key, cert }, ({ headers }, response) => response.end(headers.host)))
    const get = (name: string) =>
      sendRequest('GET', `https://${name}:${port}/`, { ...options(), ca: authority.certificate })
    expect(await text(await get('shop.lab.test'))).toBe(`shop.lab.test:${port}`)
    await expect(get('other.lab.test')).rejects.toThrow('altnames')
  })

  test('time out if the server is silent', async () => {
    const port = await listen(http.createServer())
    await expect(sendRequest('GET', `http://shop.lab.test:${port}/`, { ...options(), limitMs: 300 })).rejects.toThrow(
      'timeout',
    )
  })

  test('ask the name server by TCP', async () => {
    // RFC 1035, 4.1: the query's id, a header for one answer, the question, and an A record that points back to it.
    const respond = (query: Buffer): Buffer => {
      const question = query.subarray(12, query.indexOf(0, 12) + 5)
      const [header, record] = ['81800001000100000000', 'c00c000100010000003c0004c0000207']
      const message = [
        ...query.subarray(0, 2),
        ...Buffer.from(header, 'hex'),
        ...question,
        ...Buffer.from(record, 'hex'),
      ]
      return Buffer.of(0, message.length, ...message)
    }
    const port = await listen(
      createServer(socket => socket.on('data', (data: Buffer) => socket.write(respond(data.subarray(2))))),
    )
    expect(await resolveAt(host.ports(), host.publicAddress, 'shop.lab.test', port)).toEqual(['192.0.2.7'])
  })
})
