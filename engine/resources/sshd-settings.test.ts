import { beforeAll, expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { resources as r } from './catalogue.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { asRole, refusalOf, runList } from './testing/run-list.ts'
import type { Edit } from './text-edits.ts'

suiteNeeds('/usr/sbin/sshd', 'ssh-keygen')
const root = usePrivateRoot()
beforeAll(() => root().sh("mkdir -p /run/sshd /etc/ssh/sshd_config.d; ssh-keygen -qt ed25519 -N '' -f /srv/key"))

const line = 'PasswordAuthentication no'
const replace = { line, match: /^#?PasswordAuthentication / }
const include = 'Include /etc/ssh/sshd_config.d/*.conf\n'
const dropIn = '/etc/ssh/sshd_config.d/50-cloud-init.conf'

const given = (text: string, included = '') =>
  root().sh(`rm -f /etc/ssh/sshd_config.d/*; echo '${included}' >${dropIn}; printf '${text}' >/etc/ssh/sshd_config`)
const edit = (...edits: readonly Edit[]) => r.editFile({ path: '/etc/ssh/sshd_config', edits })
const askSshd = () => root().sh('/usr/sbin/sshd -T -h /srv/key -C user=b,host=h,addr=192.0.2.1 | grep ^passwordauth')

test.each<[string, string, Edit, string]>([
  [include, 'PasswordAuthentication yes', replace, 'declared-elsewhere'],
  [`${include}${line}\n`, 'PasswordAuthentication yes', replace, 'declared-elsewhere'],
  ['PasswordAuthentication yes\n', '', { line }, 'edit-refused'],
  ['PasswordAuthentication yes\n', '', { block: line }, 'edit-refused'],
  ['passwordauthentication=yes\n', '', replace, 'edit-refused'],
  ['Match User a\n  X11Forwarding no\n', '', replace, 'edit-refused'],
  ['#PasswordAuthentication yes\n', '', { replace: /^PasswordAuthentication yes/, with: line }, 'edit-refused'],
])('refuses an edit that leaves password logins on: %j, %j', async (text, included, one, code) => {
  await given(text, included)
  expect(await refusalOf(root(), ...asRole(edit(one)))).toBe(code)
  await runList(root(), [edit(one)])
  expect(await askSshd()).toBe('passwordauthentication yes')
})

test.each<[string, string, readonly Edit[]]>([
  [`${include}#PasswordAuthentication yes\n`, 'PasswordAuthentication  No', [replace]],
  [include, 'Match User a\nPasswordAuthentication yes', [replace, { line: 'Port 22' }, { line: 'Port 2222' }]],
  ['Match User a\n  X11Forwarding no\n', '', [{ ...replace, before: /^Match / }, { line: '  PermitTTY no' }]],
  ['', '', [replace, { line: 'Match User a' }, { line: 'PermitTTY no' }, { block: 'Match User c\nX11Forwarding no' }]],
])('accepts edits that sshd uses: %j, %j', async (text, included, edits) => {
  await given(text, included)
  await runList(root(), asRole(edit(...edits)))
  expect(await askSshd()).toBe('passwordauthentication no')
})

test('a role may remove the drop-in after its edit', async () => {
  await given(include, 'PasswordAuthentication yes')
  await runList(root(), asRole(edit(replace), r.fileAbsent(dropIn)))
  expect(await askSshd()).toBe('passwordauthentication no')
})
