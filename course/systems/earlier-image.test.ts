import { expect, test } from 'vitest'
import { createRun } from '../../engine/play/testing/runs.ts'
import type { Pod } from '../../kube/api/objects.ts'
import { imageContext } from '../../kube/images/context.ts'
import { platformFact } from '../../kube/images/platform.ts'
import { describeEarlierImage, hasEarlierImage } from './earlier-image.ts'

test("a pod with another tag than today's has an earlier image, and a check names the update", () => {
  const run = createRun({ known: { [platformFact]: 'linux/amd64' } })
  const isEarlier = (tag: string) =>
    hasEarlierImage(run, { spec: { containers: [{ image: `probe:${tag}` }] } } as unknown as Pod, 'probe')
  expect([isEarlier('8cb86875c532fb1b'), isEarlier(imageContext('probe', 'linux/amd64').tag)]).toEqual([true, false])
  expect(describeEarlierImage(run, 'df')).toMatch(/earlier image.* --update/)
})
