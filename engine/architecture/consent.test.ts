// Only engine/play/consent/consent.ts decides how --yes, --check and a missing terminal answer a question.
import { expect, test } from 'vitest'
import { findBypasses } from './sources.ts'

test('no other code looks for a terminal to ask on', () => {
  const allowed = {
    'engine/play/consent/prompt.ts': 'it reads the terminal for the rule',
    'engine/play/secrets/operator-secrets.ts': 'a password has no default, and no flag answers for it',
    'lab/commands/kubectl/kubectl.ts': 'it passes the terminal on to ssh',
    'lab/commands/secrets/edit.ts': 'it passes the terminal on to an editor',
  }
  expect(
    findBypasses(/stdin\??\.isTTY|isatty\(|input: (process\.)?stdin|\/dev\/tty'|readline\/promises/, allowed),
  ).toEqual([])
})

test('no other code prompts by itself', () => {
  const allowed = {
    'engine/play/consent/consent.ts': 'it is the rule',
    'engine/play/consent/loss-gate.ts': 'it offers a backup as a third answer',
    'engine/play/secrets/operator-secrets.ts': 'it reads a password without echo',
    'course/commands/demo/demo.ts': '--pause waits for Enter',
  }
  expect(findBypasses(/from '(\.|.*\/consent)\/prompt\.ts'/, allowed)).toEqual([])
})

test('no other code branches on --yes', () => {
  const allowed = { 'engine/play/consent/consent.ts': 'it is the rule' }
  // Passing the flag on is allowed: `yes: options.yes`.
  expect(
    findBypasses(/(!|\bif \(|(&&|\|\|) \(?)([\w#]+\??\.)*yes\b|(?<![-'"=\w] ?)\byes (&&|\|\||\? )/, allowed),
  ).toEqual([])
})

test('only an offer runs sudo on this machine', () => {
  const allowed = { 'engine/play/steps/confirm.ts': 'offerSetup' }
  expect(findBypasses(/\b(spawn|exec|run)\w*\(\[?'sudo'/, allowed)).toEqual([])
})
