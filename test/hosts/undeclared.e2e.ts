/** The sixth law on a native host: from 200 seeded odd states, a resource changes what it declares and nothing else. */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { resources } from '../../engine/resources/catalogue.ts'
import { refusalOf } from '../../engine/resources/testing/run-list.ts'
import { startRealHost } from '../support/law-host.ts'
import { figure, say } from '../support/log.ts'
import { randomFrom } from '../support/random.ts'
import {
  differences,
  isAnnounced,
  oddFile,
  oddities,
  prepare,
  type Subject,
  subjectsOn,
  takeSnapshot,
  unlock,
} from '../support/roles/odd-states.ts'

const { host, folder, remove } = await startRealHost(
  'odd',
  'acl attr cron e2fsprogs git gpg-agent nftables python3-pip',
)
afterAll(remove)
await host.sh(prepare)
await host.converge(resources.aptUpgrade())
await mkdir(join(folder, 'site'))
await writeFile(join(folder, 'site/f'), 'new\n')
const subjects = Object.entries(await subjectsOn(host, join(folder, 'site'), makeKey(folder, 'bob').publicLine))

test('every resource that can change this host takes part', () => {
  const changeNoHost =
    /^(around|assertion|attempt|fetchFile|operatorFile|read|readFrom|render|sh|template|text|unitRef|waitFor)(Absent)?$/
  const needAMachine = /^(composeProject|kernelModules|nfsExport|reboot|swapOff)/
  const names = Object.keys(resources).filter(name => !changeNoHost.test(name) && !needAMachine.test(name))
  expect(subjects.map(([name]) => name)).toEqual(expect.arrayContaining(names))
})

// Each subject twice; then those that write the odd file, because it matters most to them.
const writers = subjects.filter(([, { declares }]) => declares === 'content')
const states = [subjects, subjects, ...Array<typeof writers>(10).fill(writers)]
  .flat()
  .slice(0, 200)
  .map(([name, subject], index) => {
    const seed = Number(process.env.SEED ?? 0) + index
    const random = randomFrom(seed)
    const odd = oddities.filter(([, chance]) => random() < chance)
    return [
      `seed ${seed}: ${name} on ${odd.map(([what]) => what).join(', ') || 'a plain file'}`,
      { name, subject, odd },
    ] as const
  })

const counts = { converged: 0, warned: 0, refused: 0, roundTrips: 0 }
const perform = (step: Subject['before'] = ':') => (typeof step === 'string' ? host.sh(step) : host.converge([step]))

test.for(states)('%s', async ([, { name, subject, odd }], { onTestFinished }) => {
  const onFile = (...scripts: string[]) => host.sh([`f=${subject.path ?? oddFile}`, ...scripts].join('\n'))
  onTestFinished(async () => {
    await onFile(unlock)
    await perform(subject.after)
    await onFile('rm -rf $f.target /srv/odd $f; echo 127.0.0.1 localhost odd >/etc/hosts')
  })
  await host.sh('mkdir /srv/odd')
  await perform(subject.before)
  await onFile('echo "# old" >>$f', ...odd.map(([, , script]) => script))
  const list = [subject.resource].flat()
  const before = await takeSnapshot(host)

  const predicted = await host.converge(list, true).catch(() => undefined)
  if (!predicted) {
    expect(odd.flatMap(([, , , ...refusals]) => (subject.declares ? refusals : []))).toContain(
      await refusalOf(host, ...list),
    )
    expect(differences(before, await takeSnapshot(host))).toEqual([])
    counts.refused++
    return
  }
  const { changes, warnings } = await host.converge(list)
  expect(changes).not.toEqual([])
  expect([changes, warnings]).toEqual([predicted.changes, predicted.warnings])
  const { roundTrips } = host.connection
  expect((await host.converge(list)).changes).toEqual([])
  counts.roundTrips = Math.max(counts.roundTrips, host.connection.roundTrips - roundTrips)
  const found = differences(before, await takeSnapshot(host))
  expect(found.filter(difference => !isAnnounced(name, subject, predicted, difference))).toEqual([])
  counts[warnings.length > 0 ? 'warned' : 'converged']++
})

test('figures', () => {
  const { converged, warned, refused, roundTrips } = counts
  say(`${converged} states converged, ${warned} more with a warning; ${refused} were refused by check and run`)
  figure(
    'states as predicted, with no second change and no undeclared difference',
    converged + warned + refused,
    { atLeast: 200 },
    '',
  )
  figure('round trips of a converged run', roundTrips, { atMost: 1 }, '')
})
