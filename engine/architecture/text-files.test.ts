import { expect, test } from 'vitest'
import { findBypasses, toReasonsByFile } from './sources.ts'

/** Files in /proc, and those that ship beside the code, are nobody's to save. */
const plainRead =
  /^(?!.*(\/proc\/|import\.meta\.url)).*\breadFile(Sync)?\(.*('utf-?8'|\)\.toString\(\))|legacyHookDecode\(|TextDecoder\(/

/** They read only sources of andamio, and what their own programs have written. */
const ownFolders = /^(mirror|course\/systems|scripts\/(pins|schemas))\b/

const filesByReason: Readonly<Record<string, readonly string[]>> = {
  'is the rule': ['engine/state/text-file.ts'],
  'reads it as ssh does, which shares the file': ['engine/connection/known-hosts.ts'],
  'runs before TypeScript can be loaded': [
    'engine/process/bundle.mjs',
    'engine/process/installation.mjs',
    'playbooks/lib/program.mjs',
  ],
  'reads what andamio has written': [
    'engine/process/daemon.ts',
    'engine/state/atomic.ts',
    'kube/images/build-cache.ts',
    'kube/manifest/gateway/crds.ts',
    'lab/commands/kubectl/call.ts',
    'lab/commands/render/folder.ts',
    'lab/commands/test/test-role.ts',
    'lab/daemons/background-forward.ts',
    'lab/state/checkpoint-store/store.ts',
    'providers/shared/keys.ts',
  ],
  'reads what ships with andamio': [
    'kube/images/base-images.ts',
    'kube/images/bundle.ts',
    'lab/apps/check/schemas.ts',
    'providers/local/pristine.ts',
    'roles/node-tools/role.ts',
  ],
  'reads the metadata of an image': [
    'kube/images/built-layout.ts',
    'kube/images/dockerfile-build.ts',
    'kube/images/image-cache.ts',
    'kube/images/local-images.ts',
    'kube/images/public-cache.ts',
    'kube/images/secret-files.ts',
    'kube/registry/oci-layout.ts',
  ],
  'reads a file of the system or of a hypervisor': [
    'lab/commands/doctor/machine.ts',
    'providers/docker/provider.ts',
    'providers/local/host-process.ts',
    'providers/local/host.ts',
    'providers/local/qemu.ts',
    'providers/local/resolver.ts',
    'providers/local/setup.ts',
    'providers/local/shared-sysctl.ts',
    'providers/vagrant/find.ts',
  ],
}

test("a user's text file is decoded by engine/state/text-file.ts", () => {
  expect(findBypasses(plainRead, toReasonsByFile(filesByReason)).filter(line => !ownFolders.test(line))).toEqual([])
})
