import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { inProcess } from '../lab/testing/in-process.ts'
import { emptyImage, pod, writeProject } from '../roles/apps/testing/project.ts'
import { initProgram } from './init-program.ts'

it('init writes an inventory that up accepts, with the other candidates, and overwrites nothing', async () => {
  vi.spyOn(console, 'log').mockReturnValue()
  vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(() => void vi.restoreAllMocks())
  const folder = writeProject({
    'k8s/aws/pod.yaml': pod('ana/web'),
    'k8s/dev/pod.yaml': pod('$HUB/web'),
    'web/Dockerfile': emptyImage,
    'web/Dockerfile.dev': emptyImage,
  })
  const args = [folder, '--from', 'local', '--out', join(folder, 'lab.yaml')]
  expect([await initProgram(args), await initProgram(args)]).toEqual([0, 64])
  expect(readFileSync(join(folder, 'lab.yaml'), 'utf8')).toContain(`
    manifests: ./k8s/dev
    # or manifests: ./k8s/aws
    images:
      "$HUB/web": ./web
      # or "$HUB/web": { context: ./web, dockerfile: Dockerfile.dev }
`)
  const homes = { XDG_STATE_HOME: join(folder, '../state'), XDG_CACHE_HOME: join(folder, '../cache') }
  const { exit, stdout } = await inProcess('up', ['-i', join(folder, 'lab.yaml'), '--check', '-v'], homes)
  expect(stdout).toContain('registry.lab.internal/shop-web')
  expect(exit).toBe(2)
})
