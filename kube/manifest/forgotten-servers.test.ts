import { expect, test } from 'vitest'
import { hasForgottenServers } from './forgotten-servers.ts'
import { at, crashed, podOf, running } from './testing/pods.ts'

const rebooted = { state: { terminated: { exitCode: 255, reason: 'Unknown' } } }

test.each([
  ['a broker that is older', [running(5)], [running(9)], false],
  ['servers that waited for it when the lab started', [running(50)], [running(9)], false],
  ['a broker that has restarted', [running(500)], [running(9), running(12)], true],
  ['a broker that has crashed at once', [crashed({}, 95)], [running(80)], true],
  ['a crash before the servers started', [crashed({}, 95)], [running(99)], false],
  ['a lab that has started', [crashed({ reason: 'Unknown' }, 95)], [running(80)], false],
  ['a broker on a stopped node', [running(5, false)], [running(9)], true],
  ['a broker whose node is back', [rebooted], [running(9)], true],
  ['a server that has restarted too', [running(500)], [running(9), running(505)], false],
  ['a server that is about to restart', [running(500)], [running(9), rebooted], false],
  ['a second broker that has kept running', [running(500), running(5)], [running(9)], false],
  ['a broker that keeps crashing', [crashed()], [running(9)], false],
  ['no server', [running(500)], [], false],
])('%s', (_, brokers, servers, expected) => {
  const pods = (all: readonly object[]) => all.map(status => podOf('pod', status))
  expect(hasForgottenServers(pods(brokers), pods(servers), 600)).toBe(expected)
})

test('a new pod of the broker knows no earlier server', () => {
  const pod = podOf('broker', running(22))
  const broker = { ...pod, metadata: { ...pod.metadata, creationTimestamp: at(20) } }
  expect(hasForgottenServers([broker], [podOf('server', running(9))], 30)).toBe(true)
})

test('servers stay while one cannot end', () => {
  const server = podOf('server', running(9))
  const stuck = { ...server, metadata: { ...server.metadata, deletionTimestamp: at(300) } }
  expect(hasForgottenServers([podOf('broker', running(500))], [server, stuck], 600)).toBe(false)
})
