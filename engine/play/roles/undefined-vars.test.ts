import { expect, test } from 'vitest'
import { resources as r } from '../../resources/catalogue.ts'
import { type RoleView, resolveVars } from './role.ts'
import { withDefinedVars } from './undefined-vars.ts'

type Vars = { readonly relay: { readonly host: string; readonly port?: number; readonly prot?: number } }
const declare = (contentOf: (vars: Vars) => string) => () =>
  withDefinedVars({ relay: { host: 'a' } }, { relay: { host: '', port: 587 } }, vars =>
    r.file({ path: '/etc/relay', content: contentOf(vars) }),
  )

test.each<(vars: Vars) => string>([
  ({ relay }) => `${relay.host}:${relay.port}`,
  ({ relay }) => r.text`${relay.host}:${relay.port as number}`,
])('a map of the inventory that lacks a key of the default is named (%#)', contentOf => {
  expect(declare(contentOf)).toThrow('the inventory sets relay without port')
})

test('a key that the default lacks too is a mistake of the role', () => {
  expect(declare(({ relay }) => `${relay.prot}`)).toThrow('the role has no variable relay.prot')
})

test("a template takes the role's variables as they are", () => {
  const vars = resolveVars({ vars: { port: 8080 } }, {}, {} as RoleView)
  expect(r.render('port <%= port %>', vars)).toBe('port 8080')
})
