import { expect, test, vi } from 'vitest'
import { type HttpResponse, httpGet } from '../../engine/connection/http-get.ts'
import { inspectImage } from './inspect.ts'

vi.mock('../../engine/connection/http-get.ts')

/** By docs.docker.com: the header of "Pull usage and limits", and a tag in the reference of the Docker Hub API. */
function serveHub(architectures: readonly string[] | undefined): readonly string[] {
  const requests: string[] = []
  vi.mocked(httpGet).mockImplementation(async (url, _, { method = 'GET' } = {}) => {
    requests.push(`${method} ${url}`)
    if (String(url).includes('hub.docker.com') && !architectures) throw new Error('offline')
    const images = architectures?.map(architecture => ({ os: 'linux', architecture }))
    const headers = { 'ratelimit-remaining': '3;w=21600' }
    return { ok: true, status: 200, headers, body: Buffer.from(JSON.stringify({ images })) } as HttpResponse
  })
  return requests
}

const inspect = () => inspectImage('docker.io/ana/shop:1', 'arm64', {}, new AbortController().signal)

test('a look at Docker Hub spends no pull, and finds the CPUs of the image', async () => {
  const requests = serveHub(['amd64'])
  expect(await inspect()).toEqual({ architectures: ['amd64'], pullsLeft: 3 })
  expect(requests).toEqual([
    'HEAD https://registry-1.docker.io/v2/ana/shop/manifests/1',
    'GET https://hub.docker.com/v2/namespaces/ana/repositories/shop/tags/1',
  ])
})

test("without an answer about its CPUs, an image counts as one for the nodes'", async () => {
  serveHub(undefined)
  expect(await inspect()).toMatchObject({ architectures: ['arm64'] })
})
