import { expect, test } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { exportRecord, exportsWithdrawn, type RecordedExport } from './export-record.ts'

const root = usePrivateRoot()
const options = '(rw,sync,no_subtree_check,all_squash,anonuid=10001,anongid=10001)'
const main = (path: string): RecordedExport => ({ kind: 'main', path })
const further = (path: string): RecordedExport => ({ kind: 'further', path })

const writeExports = (...paths: readonly string[]) =>
  root().sh(`mkdir -p /etc/exports.d; for path in ${paths.join(' ')}; do
  mkdir -p $path; echo "$path 10.0.0.5${options}" >/etc/exports.d/$(echo $path | cut -c 2- | tr / -).exports
done`)
const listExports = async () => (await root().sh("cut -d ' ' -f 1 /etc/exports.d/*")).split('\n').toSorted()

test('a dropped export ends at once, a former main one at the uninstall, and that of another role never', async () => {
  // By systemctl(1), for a mount unit that does not exist.
  await root().sh(String.raw`cat >/usr/local/sbin/systemctl <<'end'
for unit; do case $unit in *.mount) printf 'Id=%s\nLoadState=not-found\nActiveState=inactive\n\n' "$unit" ;; esac; done
end
chmod +x /usr/local/sbin/systemctl`)
  await writeExports('/srv/first', '/srv/own')
  await root().sh('mkdir /srv/first/FileManagerDir')
  expect(
    await runAsPredicted(root(), exportRecord([main('/srv/second'), further('/srv/a'), further('/srv/b')])),
  ).toEqual([])
  await writeExports('/srv/second', '/srv/second/volumes/claims', '/srv/a', '/srv/b')

  const changes = await runAsPredicted(root(), exportRecord([main('/srv/third'), further('/srv/b')]))
  expect(changes.map(({ of }) => of)).toEqual(['nfs-export /srv/a'])
  // Another role takes the path over.
  await writeExports('/srv/third', '/srv/a')
  expect(await runAsPredicted(root(), exportRecord([main('/srv/third'), further('/srv/b')]))).toEqual([])

  await runAsPredicted(root(), exportsWithdrawn(['/srv/third']))
  expect(await listExports()).toEqual(['/srv/a', '/srv/own'])
  expect(await root().sh('ls /var/lib/andamio/exports; ls -d /srv/b')).toBe('/srv/b')
})
