import { expect, test } from 'vitest'
import { Secret } from '../shell/secret.ts'
import { user, userAbsent } from './accounts.ts'
import { assertResourceContract } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { runAsPredicted } from './testing/run-list.ts'

const root = usePrivateRoot()
const withPassword = (text: string) => user({ name: 'ana', comment: 'Lab account', password: new Secret(text) })

test('a user with a password and a comment obeys the laws, and is removed with the home', async () => {
  await assertResourceContract(root(), {
    wish: withPassword('first word'),
    undo: userAbsent('ana', { removeHome: true }),
  })
  expect(await root().sh('ls /home')).not.toMatch(/^ana$/m)
})

test("the host's crypt(3) accepts the password, and no report has it or its hash", async () => {
  await runAsPredicted(root(), withPassword('first word'))
  const changes = await runAsPredicted(root(), withPassword('contraseña\n'))
  expect(changes).toMatchObject([
    { attribute: 'password', before: 'different', after: expect.stringMatching(/^hmac-/) },
  ])
  expect(await root().sh(`perl -e '$h = (getpwnam "ana")[1]; print crypt("contraseña", $h) eq $h'`)).toBe('1')
  await runAsPredicted(root(), user({ name: 'ana', passwordHash: '!' }))
  expect(await root().sh('getent shadow ana')).toMatch(/^ana:!:/)
})

test('a plain text as a hash, and a password that bcrypt would truncate, are refused', () => {
  expect(() => user({ name: 'ana', passwordHash: 'plain' })).toThrow('crypt(5)')
  expect(() => withPassword('x'.repeat(73))).toThrow('72 bytes')
})
