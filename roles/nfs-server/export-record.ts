/** The host's record of the folders that the lab has exported, so that an export ends when the inventory drops it. */
import type { HostProbe } from '../../engine/resource/probe.ts'
import {
  type Absent,
  type AnyResource,
  absent,
  type Present,
  present,
  type Resource,
} from '../../engine/resource/resource.ts'
import { neverApplied } from '../../engine/resources/assertion.ts'
import { type ExportState, nfsExportAbsent } from '../../engine/resources/nfs-export.ts'
import { sh } from '../../engine/shell/sh.ts'
import { claimsExportAbsent, claimsFolderIn } from './claims-export.ts'

export type RecordedExport = {
  /** `main` is the export of `path`, with the lab's volumes; `further` is one of `exports`. */
  readonly kind: 'main' | 'further'
  readonly path: string
}

/** It has an empty file for each export: `main%mnt%nfs-share`. */
const folder = '/var/lib/andamio/exports'
const fileOf = ({ kind, path }: RecordedExport): string => `${folder}/${kind}${path.replaceAll('/', '%')}`

/**
 * Prints a line for each export: `main /mnt/nfs-share`. Releases up to 0.10.0 kept no record; their exports are known by
 * their options and their default folder.
 */
export const recordedExportsScript: string = sh`if [ -d ${folder} ]; then ls ${folder} | tr % / | sed 's,/, /,'; else
  grep -hsF '(rw,sync,no_subtree_check,all_squash,anonuid=' /etc/exports.d/*.exports | while read -r path _; do
    if [ -d "$path/FileManagerDir" ]; then echo "main $path unrecorded"; fi
  done
fi`

export const parseRecordedExports = (output: string): readonly RecordedExport[] =>
  [...output.matchAll(/^(main|further) (\S+)/gm)].map(([, kind, path = '']) => ({
    kind: kind as RecordedExport['kind'],
    path,
  }))

type ExportList = { readonly exports: readonly RecordedExport[]; readonly isWritten: boolean }

const probe: HostProbe<ExportList> = {
  of: 'host',
  keys: [],
  script: () => recordedExportsScript,
  parse: output =>
    output === ''
      ? absent
      : present({ exports: parseRecordedExports(output), isWritten: !/ unrecorded$/m.test(output) }),
}

const common = { kind: 'export-record', id: 'of the lab', probe, diff: () => [], apply: neverApplied }

const listPaths = (current: Present<ExportList> | Absent, kind: RecordedExport['kind']): readonly string[] =>
  (current.is === 'present' ? current.state.exports : []).flatMap(one => (one.kind === kind ? one.path : []))

/**
 * Records the exports before they are made, and withdraws the further ones that are no longer `declared`. A former main
 * export stays until the pods have moved.
 */
export const exportRecord = (declared: readonly RecordedExport[]): Resource<ExportList> => ({
  ...common,
  async adopt(writer, current) {
    const { exports = [], isWritten = true } = current.is === 'present' ? current.state : {}
    const files = [...exports, ...declared].map(fileOf)
    if (isWritten && new Set(files).size === exports.length) return
    const on = await writer()
    await on.run(sh`umask 022; mkdir -p ${folder}; touch ${files}`, { what: "record the lab's exports" })
  },
  expand: current =>
    listPaths(current, 'further')
      .filter(path => !declared.some(one => one.path === path))
      .map(exportWithdrawn),
})

/** Withdraws every export of the record, and these main ones. */
export const exportsWithdrawn = (paths: readonly string[]): Resource<ExportList> => ({
  ...common,
  expand(current) {
    const main = new Set([...paths, ...listPaths(current, 'main')])
    const further = listPaths(current, 'further').filter(path => !main.has(path))
    return [...[...main].flatMap(mainExportWithdrawn), ...further.map(exportWithdrawn)]
  },
})

export const mainExportWithdrawn = (path: string): readonly AnyResource[] => [
  ...claimsExportAbsent(claimsFolderIn(path)),
  exportWithdrawn(path),
]

/** Ends an export, and removes it from the record. Its files stay. */
function exportWithdrawn(path: string): Resource<ExportState> {
  const unexported = nfsExportAbsent(path)
  const files = (['main', 'further'] as const).map(kind => fileOf({ kind, path }))
  const forget = sh`rm -f ${files}`
  const what = `forget the export ${path}`
  return {
    ...unexported,
    async apply(on, current) {
      await unexported.apply(on, current)
      await on.run(forget, { what })
    },
    async adopt(writer) {
      await (await writer()).run(forget, { what })
    },
  }
}
