import { expect, test } from 'vitest'
import { absent } from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import { resources } from './catalogue.ts'
import type { CronJobOptions } from './cron.ts'

const job = (given: Partial<CronJobOptions>) =>
  resources.cronJob({ name: 'job', schedule: '@daily', run: 'date +%F', ...given })

test.each(['@reboot', '*/5 0-23/2 1,15 JAN-mar mon-fri', '0 0 29 2 *', '0 0 * * 7'])('%s is a schedule', schedule => {
  expect(job({ schedule }).puts?.(absent)).toMatchObject({
    path: '/etc/cron.d/job',
    content: `${schedule} root date +\\%F\n`,
  })
})

test.each([
  'daily',
  '* * * *',
  '60 * * * *',
  '*/90 * * * *',
  '*/0 * * * *',
  '5/2 * * * *',
  '0 22-2 * * *',
  '0 0 30 2 *',
  '0 0 * * mo',
  '1, * * * *',
])('%s is refused at the line of the role', schedule => {
  expect(() => job({ schedule })).toThrow(
    expect.objectContaining({ stack: expect.stringMatching(/not a cron schedule.*\n.*cron\.test\.ts/) }),
  )
})

test.each<[Partial<CronJobOptions>, string]>([
  [{ env: { A: 'a ' } }, 'cron would alter A'],
  [{ name: 'a.b' }, 'not a job name'],
  [{ run: 'a\nb' }, 'one line'],
  [{ run: new Secret('login') as never }, 'pass a secret in env'],
  [{ env: { A: 'a\nb' } }, 'one line'],
])('%j is refused', (given, why) => {
  expect(() => job(given)).toThrow(why)
})

test('a job with a secret is private', () => {
  expect(job({ env: { TOKEN: new Secret('of the job') } }).puts?.(absent)).toMatchObject({
    mode: '0600',
    isSecret: true,
  })
})
