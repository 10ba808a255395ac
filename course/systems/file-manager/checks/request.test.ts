import { expect, test, vi } from 'vitest'
import { partialRun } from '../../../../engine/play/testing/partial-run.ts'
import { suiteNeeds } from '../../../../engine/testing/needs.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import { brokerPort } from '../../../../images/file-manager/protocol/limits.ts'
import { useLabs } from '../../../../images/file-manager/testing/lab.ts'
import { request } from './request.ts'

suiteNeeds('openssl')

const parts = useLabs()

function requestOf(broker: { port: number }, server: { port: number }, lab = 'lab'): Promise<void> {
  const stored = { lab: 'lab', ca: parts.made.authority, token: parts.made.clientToken }
  vi.stubEnv('XDG_CONFIG_HOME', writeFolder({ 'andamio/lab/file-manager.json': JSON.stringify(stored) }))
  const expose = async (_: string, port: number) => ({
    host: '127.0.0.1',
    port: (port === brokerPort ? broker : server).port,
  })
  return request(partialRun({ lab: { name: lab }, ports: { expose } }), 'cp')
}

test('passes once a server has registered, and not while broker and server merely listen', async () => {
  const { broker, server } = await parts.lab()
  await requestOf(broker, server)
  await expect(requestOf(await parts.broker(), server)).rejects.toThrow('no server is registered')
})

test('is not sent from a machine without the credentials of a client', async () => {
  const broker = await parts.broker()
  await expect(requestOf(broker, broker, 'another')).resolves.toBeUndefined()
})
