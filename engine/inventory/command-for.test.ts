import { expect, it } from 'vitest'
import { commandFor } from './command-for.ts'

it('includes the inventory of the command line, quoted for a shell, or none', () => {
  expect(commandFor({}, 'up')).toBe('npx zx playbooks/up.mjs')
  expect(commandFor({ asked: { inventory: 'local' } }, 'up')).toBe('npx zx playbooks/up.mjs --inventory local')
  expect(commandFor({ asked: { inventory: 'my lab.yaml' } }, 'up')).toBe(
    "npx zx playbooks/up.mjs --inventory 'my lab.yaml'",
  )
})

it('includes the source of packages only for up', () => {
  const asked = { inventory: 'mine.yaml', source: 'upstream' } as const
  expect(commandFor({ asked }, 'up')).toBe('npx zx playbooks/up.mjs --inventory mine.yaml --source upstream')
  expect(commandFor({ asked }, 'down', '--limit', 'cp')).toBe(
    'npx zx playbooks/down.mjs --inventory mine.yaml --limit cp',
  )
})

it('includes the limit and the options that allow data loss', () => {
  const asked = { inventory: 'mine.yaml', limit: 'workers', takeOver: ['a', 'b'], pruneData: true }
  expect(commandFor({ asked }, 'up', '--check')).toBe(
    'npx zx playbooks/up.mjs --inventory mine.yaml --limit workers --take-over a --take-over b --prune-data --check',
  )
})
