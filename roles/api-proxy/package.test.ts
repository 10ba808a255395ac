import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { failureOf, runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { viewOf } from '../testing/role-fixture.ts'
import { haproxyPackage } from './package.ts'

suiteNeeds('apt-get', 'dpkg-deb')

/** It has no network. */
const root = usePrivateRoot()
const folder = useSharedFolder()

function buildPackage(name: string, depends = ''): string {
  const tree = join(folder, name)
  mkdirSync(join(tree, 'DEBIAN'), { recursive: true })
  const control = `Package: ${name}\nVersion: 0.1\nArchitecture: all\nMaintainer: test\nDepends: ${depends}\nDescription: empty\n`
  writeFileSync(join(tree, 'DEBIAN/control'), control)
  execFileSync('dpkg-deb', ['--build', tree, `${tree}_0.1_all.deb`])
  return `${tree}_0.1_all.deb`
}

const fromMirror = (files: readonly string[]) =>
  haproxyPackage(viewOf({ host: 'cp', facts: { source: { listHaproxyPackages: async () => files } } }))

test('without the mirror, apt names the unreachable server before it retries', async () => {
  const script = `dpkg --purge haproxy; cd /etc/apt; rm -rf sources.list.d/* apt.conf.d/*
echo 'deb [trusted=yes] http://127.0.0.1:9/ ./' >sources.list
echo 'Acquire::Retries::Delay "false";' >apt.conf`
  await root().writer.run(script, { what: 'go offline' })
  expect(await failureOf(root(), [fromMirror([])])).toMatchObject({ next: expect.stringContaining('does not reach') })
  expect(root().waits.join()).toContain('connect to 127.0.0.1:9')
})

test('installs HAProxy from the mirror, with only those dependencies that the host lacks', async () => {
  const files = [buildPackage('haproxy', 'libproxy-test, dpkg'), buildPackage('libproxy-test'), buildPackage('dpkg')]
  await runAsPredicted(root(), fromMirror(files))
  const versions = await root().writer.run('dpkg-query -W dpkg haproxy libproxy-test', { what: 'list' })
  expect(versions).toMatch(/^dpkg\t1\..*\nhaproxy\t0\.1\nlibproxy-test\t0\.1$/)
})
