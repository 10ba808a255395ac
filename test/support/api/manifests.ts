import assert from 'node:assert'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { figure } from '../log.ts'
import { step } from '../step.ts'
import { configMap, deployment, namespace, settings, web } from './objects.ts'
import { list, play, refusal, root, session, setAddress, setStatus, waits, write } from './stage.ts'

/** Apply, diff, drift, refusals, readiness. */
export function manifests(): void {
  write('10-namespace.yaml', namespace)
  write('20-settings.yaml', configMap({ colour: 'blue', server: '<%= it.address %>' }))

  step('check lists every object before its values are known', async () => {
    expect(await play(list(), true), 'predicted changes').toEqual([
      'manifest Namespace app: object',
      'manifest-ready app/10-namespace.yaml: Namespace app',
      'manifest ConfigMap app/settings: object',
    ])
    expect(await session.reader.get(settings), 'the object that check created').toEqual(undefined)
  })

  step('up applies the objects, and a second run changes nothing', async () => {
    setAddress('10.0.0.20')
    const changed = await play(list())
    expect(changed.length, 'changes').toBe(3)
    const found = await session.reader.get(settings)
    expect(found?.data, 'content of the object').toEqual({ colour: 'blue', server: '10.0.0.20' })
    expect(found?.metadata.labels, 'owner of the object').toEqual({ 'andamio.dev/owned-by': 'lab.app' })
    const before = session.roundTrips()
    expect(await play(list()), 'changes of the second run').toEqual([])
    figure('round trips of a converged play', session.roundTrips() - before, { atMost: 1 }, 'round trips')
  })

  step('changes by others and fields that left the file are reported and reverted', async () => {
    await session.writer.patch(settings, { data: { colour: 'red' } })
    write('20-settings.yaml', configMap({ colour: 'blue', size: '3' }))
    const differs = [
      'manifest ConfigMap app/settings: data.colour',
      'manifest ConfigMap app/settings: data.server',
      'manifest ConfigMap app/settings: data.size',
    ]
    expect([...(await play(list(), true))].sort(), 'predicted changes').toEqual(differs)
    expect([...(await play(list()))].sort(), 'what changed').toEqual(differs)
    expect((await session.reader.get(settings))?.data, 'the result').toEqual({ colour: 'blue', size: '3' })
  })

  step('an object of another owner and an invalid one are refused, in check mode, too', async () => {
    await session.writer.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { namespace: 'app', name: 'theirs' },
      data: {},
    })
    write('21-theirs.yaml', { ...configMap({}), metadata: { namespace: 'app', name: 'theirs' } })
    expect((await refusal(play(list(), true))).failure.code, 'the code').toBe('manifest-not-ours')
    write('21-theirs.yaml', { ...configMap({}), metadata: { namespace: 'app', name: 'wrong' }, dada: {} })
    const invalid = await refusal(play(list(), true))
    expect(invalid.failure.code, 'the code').toBe('manifest-refused')
    assert(/dada/.test(invalid.failure.cause ?? ''), `the error names the field: ${invalid.failure.cause}`)
    rmSync(join(root, 'app', '21-theirs.yaml'))
  })

  step('the run waits for readiness, and reports what is missing', async () => {
    write('30-web.yaml', deployment('web:1'))
    const late = await refusal(play(list()))
    expect(late.failure.code, 'the code').toBe('wait-timeout')
    assert(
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
    expect(await waiting, 'what changed').toEqual(['manifest-ready app/30-web.yaml: Deployment app/web'])
  })

  step('a change of an immutable field is planned as a replacement', async () => {
    const moved = deployment('web:1')
    write('30-web.yaml', {
      ...moved,
      spec: {
        ...moved.spec,
        selector: { matchLabels: { app: 'other' } },
        template: { ...moved.spec.template, metadata: { labels: { app: 'other' } } },
      },
    })
    expect((await play(list(), true)).slice(0, 2), 'the plan').toEqual([
      'manifest Deployment app/web: object',
      'manifest Deployment app/web: spec.selector.matchLabels.app',
    ])
    write('30-web.yaml', deployment('web:2'))
    expect(await play(list(), true), 'a permitted change').toEqual([
      'manifest Deployment app/web: spec.template.spec.containers[web].image',
      'manifest-ready app/30-web.yaml: Deployment app/web',
    ])
    write('30-web.yaml', deployment('web:1'))
  })
}
