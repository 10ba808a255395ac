import { expect, test } from 'vitest'
import { docker } from './client.ts'

test.each([
  // Recorded from client 29.5.2, with another path.
  [
    'failed to connect to the docker API at unix:///tmp/none.sock; check if the path is correct and if the daemon is running: dial unix /tmp/none.sock: connect: no such file or directory',
    'Start the daemon',
  ],
  // The errors of Go's resolver, and the error code of the OCI distribution specification.
  ['error during connect: dial tcp: lookup engine.test: no such host', 'DOCKER_HOST'],
  ['dial tcp: lookup registry-1.docker.io: no such host', 'must be reachable'],
  ['registry-1.docker.io: toomanyrequests', 'docker login'],
])('explains: %s', (stderr, advice) => {
  expect(docker.errorAdvice?.find(({ when }) => when.test(stderr))?.next).toContain(advice)
})
