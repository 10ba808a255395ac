import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { needs } from '../../../engine/testing/needs.ts'
import { TestMachine } from '../../testing/machine.ts'
import { formatLabs, surveyLabs } from './list.ts'

test.runIf(needs('linux'))('lists labs of one name, also without their inventory or their provider', async () => {
  const machine = new TestMachine()
  for (const provider of ['local', 'docker', 'static'] as const) await machine.up(machine.lab(provider))
  rmSync(machine.lab('local').file)
  const lines = formatLabs((await surveyLabs()).filter(lab => lab.folder))
  expect(lines.map(line => line.replace(`${machine.folder}/`, '').split(/ {2,}/))).toEqual([
    ['NAME', 'PROVIDER', 'STATE', 'INVENTORY', 'PLACE'],
    ['test', 'local', '1 stopped', 'local.yaml (missing)', '-'],
    ['test', 'docker', expect.stringMatching(/^unknown: /), 'docker.yaml', 'docker at tcp://127.0.0.1:2375'],
    ['test', 'static', 'existing hosts', 'static.yaml', '-'],
  ])
})
