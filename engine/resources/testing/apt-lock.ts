import { expect, vi } from 'vitest'
import type { usePrivateRoot } from './private-root.ts'

type PrivateRoot = ReturnType<ReturnType<typeof usePrivateRoot>>

/** apt respects only fcntl locks; one file signals that the lock is held, and another that a wait was reported. */
const holdScript = `use Fcntl; open(F, ">>", $ARGV[0]) or die; my $lock = pack("s s x4 q q i", F_WRLCK, 0, 0, 0, 0);
fcntl(F, F_SETLK, $lock) or die; open(R, ">", "/srv/held"); close R;
for (1..500) { exit 0 if -e "/srv/seen"; select(undef, undef, undef, 0.05) } exit 1;`

/** Runs `act` while another process holds a lock of apt or dpkg, which it releases once a wait is reported. */
export async function whileLocked(root: PrivateRoot, lock: string, act: () => Promise<unknown>): Promise<void> {
  await root.sh(`rm -f /srv/held /srv/seen; echo '${holdScript}' >/srv/hold`)
  const holder = root.connection.exec(`perl /srv/hold ${lock}`, { timeoutSeconds: 30 })
  await root.sh('for _ in $(seq 200); do [ -e /srv/held ] || sleep 0.05; done')
  const waitsBefore = root.waits.length
  const waited = vi.waitUntil(() => root.waits.length > waitsBefore, { timeout: 30_000 })
  await Promise.all([act(), waited.then(() => root.sh(': >/srv/seen'))])
  expect((await holder).code).toBe(0)
}
