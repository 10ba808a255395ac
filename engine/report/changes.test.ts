import { describe, expect, it } from 'vitest'
import { describeChanges } from './changes.ts'
import { clip, duration, printable, wrap, wrapList } from './text.ts'

describe('a change in words', () => {
  it.each([
    [{ attribute: 'mode', before: '0644', after: '0600' }, 'mode 0644 → 0600'],
    [{ attribute: 'owner', before: null, after: 'root:root' }, '+owner root:root'],
    [{ attribute: 'owner', before: 'root:root', after: null }, '-owner root:root'],
    [{ attribute: 'content', before: 'a'.repeat(64), after: 'b'.repeat(64) }, 'content changed'],
    [{ attribute: 'content', before: null, after: `hmac-sha256:0123456789abcdef:${'a'.repeat(64)}` }, '+content'],
    [{ attribute: 'content', before: null, after: 'one\ntwo' }, '+content'],
    [{ attribute: 'options', before: ['ro'], after: ['rw', 'sync'] }, 'options ["ro"] → ["rw","sync"]'],
    [
      { attribute: 'options', before: ['sync', 'x'.repeat(48)], after: ['async', 'x'.repeat(48)] },
      'options changed (now with async)',
    ],
    [{ attribute: 'options', before: ['sync', 'x'.repeat(48)], after: ['sync'] }, 'options changed'],
    [{ attribute: 'options', before: ['sync'], after: ['sync', 'x'.repeat(49)] }, 'options changed'],
    [{ attribute: 'comment', before: '', after: 'x' }, 'comment "" → x'],
  ])('%j', (change, words) => {
    expect(describeChanges([change], 'would-change', '→')).toEqual([words])
  })

  it('puts values that are known only after the creation last, with one remark', () => {
    const late = { late: 'address of cp' }
    const changes = [
      { attribute: 'content', before: null, after: late },
      { attribute: 'mode', before: null, after: '0644' },
      { attribute: 'clients', before: 'x', after: late },
    ]
    expect(describeChanges(changes, 'would-change', '→')).toEqual([
      '+mode 0644',
      '+content',
      'clients (known after create)',
    ])
    expect(describeChanges(changes, 'changed', '→')).toEqual(['+content', '+mode 0644', 'clients changed'])
  })
})

describe('text', () => {
  it.each([
    [0, '0.0 s'],
    [0.44, '0.4 s'],
    [9.96, '10 s'],
    [59.7, '1 min'],
    [200, '3 min 20 s'],
    [3900, '1 h 05 min'],
  ])('%d seconds are %s', (seconds, words) => {
    expect(duration(seconds)).toBe(words)
  })

  it.each([
    ['NEXT   npx andamio kubectl get pods', ['NEXT   npx andamio kubectl get pods']],
    ['Inject one: npx andamio drill random', ['Inject one:', 'npx andamio drill random']],
    ['Run: npx andamio up, then look again', ['Run: npx andamio', 'up, then look', 'again']],
    ['`npx andamio kubeconfig --merge`, for Helm', ['`npx andamio kubeconfig --merge`,', 'for Helm']],
  ])('keeps a command whole if it begins or ends the line: %s', (line, lines) => {
    expect(wrap(line, 16)).toEqual(lines)
  })

  it('wraps at spaces, and never inside a path', () => {
    expect(wrap('look into /var/log/a/rather/long/path now', 12)).toEqual([
      'look into',
      '/var/log/a/rather/long/path',
      'now',
    ])
  })

  it('breaks a list after its commas', () => {
    expect(wrapList(['mode 0644', '', 'owner root', '11 s'], 24)).toEqual(['mode 0644, owner root,', '11 s'])
  })

  it('clips with an ellipsis', () => {
    expect([clip('abcdef', 6), clip('abcdefg', 6)]).toEqual(['abcdef', 'abcde…'])
  })

  it('keeps letters of every language', () => {
    expect(printable('größe 大小 🦫\r\nnext\tcolumn')).toBe('größe 大小 🦫\nnext    column')
  })
})
