import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { maskUrls, redact, redactKeepingControls, sanitizeForLog } from './redact.ts'
import { Secret } from './secret.ts'

const canary = 'p4ss w/ö+rd\'"%'

describe('redact', () => {
  test('masks only revealed values', () => {
    const kept = new Secret('never-revealed-1')
    new Secret('was-revealed-1').reveal()
    expect(redact('was-revealed-1 never-revealed-1')).toBe('*** never-revealed-1')
    expect(String(kept)).toBe('***')
  })

  const encoded: Record<string, string> = {
    itself: canary,
    'a URL': `https://u:${encodeURIComponent(canary)}@host`,
    'a query': `?q=${encodeURIComponent(canary).replaceAll('%20', '+')}`,
    JSON: JSON.stringify({ canary }),
    'shell quotes': `'${canary.replaceAll("'", "'\\''")}'`,
    hexadecimal: Buffer.from(canary).toString('hex'),
  }
  for (const [name, text] of Object.entries(encoded)) {
    test(`finds it in ${name}`, () => {
      const redacted = redact(text, [canary])
      expect(redacted).toContain('***')
      expect(redacted).not.toContain('p4ss')
      expect(redacted).not.toContain(Buffer.from('p4ss').toString('hex'))
    })
  }

  test('finds it at any offset in base64', async () => {
    const around = fc.string({ maxLength: 5 })
    await fc.assert(
      fc.property(
        around,
        around,
        fc.constantFrom('base64' as const, 'base64url' as const),
        (before, after, encoding) => {
          const redacted = redact(Buffer.from(before + canary + after).toString(encoding), [canary])
          expect(redacted).toContain('***')
          expect(redacted.replace('***', '').length).toBeLessThanOrEqual(
            Math.ceil(((before + after).length * 3 * 4) / 3) + 8,
          )
        },
      ),
    )
  })

  test('finds one line of a long key', () => {
    const key = `-----BEGIN PRIVATE KEY-----\n${'MIGHAgEAMBMGByqGSM49'.repeat(3)}\nAwEHBG0wawIBAQQg\n-----END PRIVATE KEY-----\n`
    const text = `stderr: AwEHBG0wawIBAQQg`
    expect(redact(text, [key])).toBe('stderr: ***')
    expect(redact('-----BEGIN PRIVATE KEY-----', [key])).toBe('-----BEGIN PRIVATE KEY-----')
  })

  test('masks two overlapping secrets completely, and two others separately', () => {
    expect(redact('1abcdef2', ['abcd', 'cdef'])).toBe('1***2')
    expect(redact('1abcdcdef2abcd', ['abcd', 'cdef'])).toBe('1******2***')
    expect(redact('1abcdef2', ['abcd', 'abcdef', 'bc'])).toBe('1***2')
  })

  test('masks values that are revealed later', () => {
    expect(redact('revealed-late')).toBe('revealed-late')
    new Secret('revealed-late').reveal()
    expect(redact('revealed-late')).toBe('***')
  })

  test('scans a text once for any number of secrets', () => {
    const secrets = Array.from({ length: 300 }, (_, i) => `secret-${i}-${'x'.repeat(40)}`)
    const looked: string[] = []
    const text = new Proxy(new String('y'.repeat(500)), {
      get: (target, name) => {
        looked.push(String(name))
        const value = Reflect.get(target, name)
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
    redact(text as unknown as string, secrets)
    expect(looked.filter(name => name === 'slice').length).toBeLessThan(510)
    expect(looked).not.toContain('replaceAll')
  })

  test('does not change a text without secrets', async () => {
    await fc.assert(fc.property(fc.string({ maxLength: 40 }), text => redact(text, [canary]) === text))
  })
})

describe('sanitizeForLog', () => {
  test('removes sequences that could control the terminal', () => {
    expect(sanitizeForLog('\u001b[31mred\u001b[0m \u001b]0;title\u0007a\bb\r\nc\td\u202ee\u009b31m')).toBe(
      'red ab\nc\tde',
    )
  })

  test('finds a secret that an escape sequence splits', () => {
    expect(sanitizeForLog('hunter\u001b[1m2-long', ['hunter2-long'])).toBe('***')
  })
})

describe('redactKeepingControls', () => {
  test('keeps control characters, unless one splits a secret', () => {
    expect(redactKeepingControls('a\r\n\u001b[1mb hunter2-long', ['hunter2-long'])).toBe('a\r\n\u001b[1mb ***')
    expect(redactKeepingControls('a\u001b[1mb hunter\u001b[1m2-long', ['hunter2-long'])).toBe('ab ***')
  })
})

test.each([
  ['get https://ghp_abc@github.com/a/b failed', 'get https://***@github.com/a/b failed'],
  ['https://ghp_abc:x-oauth-basic@github.com', 'https://***@github.com'],
  ['https://h/a?v=1&private_token=abc&X-Amz-Signature=de', 'https://h/a?v=1&private_token=***&X-Amz-Signature=***'],
  ['https://ghp_abc:@github.com', 'https://***@github.com'],
  ['git+https://oauth2:p@ss@gitlab.com/a@v1', 'git+https://oauth2:***@gitlab.com/a@v1'],
  ["'redis://:secret@db:6379' amqp://a:b@mq", "'redis://:***@db:6379' amqp://a:***@mq"],
  ...[
    'ssh://git@host/a',
    'https://registry.example/@scope/a',
    'http://USER:PASSWORD@HOST',
    'https://a.example?to=b@c',
  ].map(text => [text, text]),
])('the login of %s is masked, if it has one', (text, masked) => {
  expect(maskUrls(text)).toBe(masked)
})
