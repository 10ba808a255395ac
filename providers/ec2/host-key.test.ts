import { expect, test } from 'vitest'
import { parseConsoleHostKey } from './host-key.ts'

const blob = (fill: string) => `AAAAC3NzaC1lZDI1NTE5AAAAI${fill.repeat(43)}`
const framed = (...lines: readonly string[]) =>
  ['-----BEGIN SSH HOST KEY KEYS-----', ...lines, '-----END SSH HOST KEY KEYS-----'].join('\n')

test('the host key is found in the format of cloud-init, between other output', () => {
  const key = `ssh-ed25519 ${blob('a')}`
  const rsa = `ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQ${'c'.repeat(340)} root@cp`
  expect(parseConsoleHostKey(`[  0.0] Linux\n${framed(rsa, `${key} root@cp`)}\ncp login:`)).toBe(key)
  const prefixed = framed(`[   21.5] cloud-init[512]: ${key} root@cp`)
  expect(parseConsoleHostKey(prefixed)).toBe(key)
})

test('the first of several keys is taken: any program could print later ones', () => {
  const [own, other] = [`ssh-ed25519 ${blob('a')}`, `ssh-ed25519 ${blob('b')}`]
  expect(parseConsoleHostKey(`${framed(own)}\n${framed(other)}`)).toBe(own)
})

test('text that is not a key, or not between the markers, is ignored', () => {
  expect(parseConsoleHostKey('')).toBeUndefined()
  expect(parseConsoleHostKey(`ssh-ed25519 ${blob('a')} root@cp`)).toBeUndefined()
  expect(parseConsoleHostKey(framed('no key'))).toBeUndefined()
  expect(parseConsoleHostKey(framed(`ssh-ed25519 ${blob('a').slice(0, 60)}`))).toBeUndefined()
  expect(parseConsoleHostKey(framed(`ssh-ed25519 ${blob('a')}aaaa`))).toBeUndefined()
  expect(parseConsoleHostKey(`-----BEGIN SSH HOST KEY KEYS-----\nssh-ed25519 ${blob('a')}\n`)).toBeUndefined()
})
