/**
 * Checks 300 histories of the Raft store for linearizability, under partitions and crashes. Needs Go.
 * npm run e2e -- raft
 */

import { join } from 'node:path'
import { test } from 'vitest'
import { $ } from 'zx'
import { project } from '../support/run-playbook.ts'
import { minutes } from '../support/step.ts'

const inModule = $({ cwd: join(project, 'images/raft'), env: { ...process.env, HISTORIES: '300' }, stdio: 'inherit' })

test(
  '300 histories are linearizable',
  async () => {
    await inModule`go test -timeout 20m -parallel 6 ./...`
  },
  minutes(25),
)
