import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { equal, figure, holds, prove } from '../proof.ts'
import { configMap, deployment, namespace, settings, web } from './objects.ts'
import { list, play, refusal, root, session, setAddress, setStatus, waits, write } from './stage.ts'

/** Apply, diff, drift, refusals, readiness. */
export async function manifests(): Promise<void> {
  write('10-namespace.yaml', namespace)
  write('20-settings.yaml', configMap({ colour: 'blue', server: '<%= it.address %>' }))

  await prove('check lists every object before its values are known', async () => {
    equal(
      await play(list(), true),
      [
        'manifest Namespace app: object',
        'manifest-ready app/10-namespace.yaml: Namespace app',
        'manifest ConfigMap app/settings: object',
      ],
      'predicted changes',
    )
    equal(await session.reader.get(settings), undefined, 'the object that check created')
  })

  await prove('up applies the objects, and a second run changes nothing', async () => {
    setAddress('10.0.0.20')
    const changed = await play(list())
    equal(changed.length, 3, 'changes')
    const found = await session.reader.get(settings)
    equal(found?.data, { colour: 'blue', server: '10.0.0.20' }, 'content of the object')
    equal(found?.metadata.labels, { 'andamio.dev/owned-by': 'lab.app' }, 'owner of the object')
    const before = session.roundTrips()
    equal(await play(list()), [], 'changes of the second run')
    figure('round trips of a converged play', session.roundTrips() - before, { atMost: 1 }, 'round trips')
  })

  await prove('changes by others and fields that left the file are reported and reverted', async () => {
    await session.writer.patch(settings, { data: { colour: 'red' } })
    write('20-settings.yaml', configMap({ colour: 'blue', size: '3' }))
    const differs = [
      'manifest ConfigMap app/settings: data.colour',
      'manifest ConfigMap app/settings: data.server',
      'manifest ConfigMap app/settings: data.size',
    ]
    equal([...(await play(list(), true))].sort(), differs, 'predicted changes')
    equal([...(await play(list()))].sort(), differs, 'what changed')
    equal((await session.reader.get(settings))?.data, { colour: 'blue', size: '3' }, 'the result')
  })

  await prove('an object of another owner and an invalid one are refused, in check mode, too', async () => {
    await session.writer.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { namespace: 'app', name: 'theirs' },
      data: {},
    })
    write('21-theirs.yaml', { ...configMap({}), metadata: { namespace: 'app', name: 'theirs' } })
    equal((await refusal(play(list(), true))).failure.code, 'manifest-not-ours', 'the code')
    write('21-theirs.yaml', { ...configMap({}), metadata: { namespace: 'app', name: 'wrong' }, dada: {} })
    const invalid = await refusal(play(list(), true))
    equal(invalid.failure.code, 'manifest-refused', 'the code')
    holds(/dada/.test(invalid.failure.cause ?? ''), `the error names the field: ${invalid.failure.cause}`)
    rmSync(join(root, 'app', '21-theirs.yaml'))
  })

  await prove('the run waits for readiness, and reports what is missing', async () => {
    write('30-web.yaml', deployment('web:1'))
    const late = await refusal(play(list()))
    equal(late.failure.code, 'wait-timeout', 'the code')
    holds(
      /Deployment app\/web: its controller has not seen it yet/.test(late.failure.cause ?? ''),
      `${late.failure.cause}`,
    )
    const available = { replicas: 2, updatedReplicas: 2, availableReplicas: 2, readyReplicas: 2 }
    const waiting = play(list())
    await setStatus(web, { ...available, availableReplicas: 1 })
    await session.writer.until(
      'the run to report its wait',
      5,
      async () => waits.some(wait => wait.includes('1 of 2 available')) || 'it is silent',
    )
    await setStatus(web, available)
    equal(await waiting, ['manifest-ready app/30-web.yaml: Deployment app/web'], 'what changed')
  })

  await prove('a change of an immutable field is planned as a replacement', async () => {
    const moved = deployment('web:1')
    write('30-web.yaml', {
      ...moved,
      spec: {
        ...moved.spec,
        selector: { matchLabels: { app: 'other' } },
        template: { ...moved.spec.template, metadata: { labels: { app: 'other' } } },
      },
    })
    equal(
      (await play(list(), true)).slice(0, 2),
      ['manifest Deployment app/web: object', 'manifest Deployment app/web: spec.selector.matchLabels.app'],
      'the plan',
    )
    write('30-web.yaml', deployment('web:2'))
    equal(
      await play(list(), true),
      [
        'manifest Deployment app/web: spec.template.spec.containers[web].image',
        'manifest-ready app/30-web.yaml: Deployment app/web',
      ],
      'a permitted change',
    )
    write('30-web.yaml', deployment('web:1'))
  })
}
