import { basename, dirname, resolve } from 'node:path'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { expandHome } from '../../../engine/state/home.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { assertNoSecretCopied, type SecretRules, secretRulesFact } from '../../../kube/images/secret-files.ts'
import { kustomizationNames, listGeneratorSecrets } from '../../../kube/manifest/read/files.ts'
import { allImages, images } from '../../../roles/images/role.ts'
import { listSuppliedFiles } from '../../apps/read/secrets-and-configmaps.ts'
import { isRestore } from '../storage/export-move.ts'

/** One app's secret file is secret in the image of any app. An encrypted file is no secret. */
export function readSecretRules({ apps = {}, file }: Pick<Run['lab'], 'apps' | 'file'>): SecretRules {
  const absolute = (path: string): string => resolve(dirname(file), expandHome(path))
  const entries = Object.values(apps)
  const supplied = entries.flatMap(({ secrets }) => listSuppliedFiles({ secrets }, absolute))
  const folders = entries.flatMap(({ folder = [], manifests }) => manifests ?? folder).map(absolute)
  const generated = folders
    .map(path => (kustomizationNames.includes(basename(path)) ? dirname(path) : path))
    .filter(isFolder)
    .flatMap(listGeneratorSecrets)
  return {
    secretFiles: [...supplied, ...generated].filter(path => !path.endsWith('.age')),
    publicFiles: entries.flatMap(({ publicFiles = [] }) => publicFiles.map(absolute)),
  }
}

/** For a lab whose images go to an external registry: throws if one is certain to hold a secret file. */
export function guardExternalImages(run: Run): void {
  const view = run.view(sharedTarget)
  const { registry } = view.varsOf(images)
  if (registry === '') return
  const rules = readSecretRules(run.lab)
  run.facts.set(secretRulesFact, rules)
  // A restore usually finds its images in the registry. Those that it pushes are inspected then.
  if (isRestore(run)) return
  assertNoSecretCopied(
    allImages(view).map(image => [image, registry]),
    rules,
  )
}
