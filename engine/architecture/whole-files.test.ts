import { expect, test } from 'vitest'
import { findBypasses, toReasonsByFile } from './sources.ts'

/** Logs are appended to, and may end anywhere. */
const plainWrite = /(?<![.\w])(writeFile|copyFile|createWriteStream)(Sync)?\(|'write-file-atomic'/

/** The mirror renames a finished build into place, and the others work in scratch folders or in Git. */
const scratchFolders = /^(mirror|course\/systems|scripts\/(picture|pins|schemas))\b/

const filesByReason: Readonly<Record<string, readonly string[]>> = {
  'is the rule': ['engine/state/atomic.ts'],
  'runs before TypeScript can be loaded, and renames': ['engine/process/bundle-maker.mjs', 'engine/process/bundle.mjs'],
  'fills a partial file, which is renamed or linked': [
    'engine/play/locks/lab-lock.ts',
    'engine/resources/fetch-file.ts',
    'kube/backup/archive.ts',
    'kube/images/image-cache.ts',
    'kube/images/public-cache.ts',
  ],
  'creates a marker, or a scratch file': [
    'engine/report/file.ts',
    'kube/images/pulled-bases.ts',
    'kube/kubeconfig-merge.ts',
  ],
  'writes to /proc and /run': ['providers/local/shared-sysctl.ts'],
  'writes into a scratch folder': [
    'course/commands/grade/class/commands.ts',
    'course/commands/grade/class/files.ts',
    'kube/images/build.ts',
    'kube/images/buildah.ts',
    'kube/images/built-layout.ts',
    'kube/images/compress.ts',
    'kube/images/dockerfile-build.ts',
    'kube/images/host-build.ts',
    'kube/images/last-layer.ts',
    'kube/manifest/read/helm.ts',
    'lab/apps/draft/compose/config.ts',
    'lab/apps/read/builds.ts',
    'lab/commands/kubectl/call.ts',
    'lab/commands/secrets/edit.ts',
    'lab/commands/test/test-role.ts',
    'providers/vagrant/cloud-box.ts',
    'providers/vagrant/provider.ts',
  ],
}

test('a file on this machine is written by engine/state/atomic.ts, whole or not at all', () => {
  expect(findBypasses(plainWrite, toReasonsByFile(filesByReason)).filter(line => !scratchFolders.test(line))).toEqual(
    [],
  )
})

test('a record is parsed by engine/state/atomic.ts, which names a damaged one', () => {
  expect(
    findBypasses(/JSON\.parse\((await )?(readFile|readStored)(?!.*import\.meta\.url)/, {
      'engine/process/installation.mjs': 'ships with andamio',
      'kube/images/built-layout.ts': 'the builder has just written it',
      'kube/images/bundle.ts': 'ships with andamio',
      'kube/images/image-cache.ts': 'a damaged entry is a cache miss',
      'kube/registry/oci-layout.ts': 'reads an OCI layout, which other programs write too',
      'lab/state/checkpoint-store/store.ts': 'names the checkpoint',
      'mirror/releases/catalog.ts': 'ships with andamio',
      'providers/local/pristine.ts': 'ships with andamio',
    }),
  ).toEqual([])
})
