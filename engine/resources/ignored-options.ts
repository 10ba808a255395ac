/**
 * Options that have no effect without, or beside, another one. `running: false`, `prune: false` and `downgrade` are
 * accepted anywhere: a variable often sets them.
 */
import type { AptPackage } from './apt-packages.ts'
import { hasLine } from './content.ts'
import type { FileOptions } from './file.ts'
import type * as functions from './index.ts'

type Functions = typeof functions
type Findings = readonly (string | false | undefined)[]
type Rules = { readonly [Name in keyof Functions]?: (...args: Parameters<Functions[Name]>) => Findings }

const isSet = (value: unknown): boolean => value !== undefined

const checkPathOptions = ({ once, backup, inPlace }: Partial<FileOptions>): Findings => [
  once && backup && 'backup, because once never replaces a file. Remove one of them.',
  once && inPlace && 'inPlace, because once never replaces a file. Remove one of them.',
]

const packageOptions: readonly string[] = ['name', 'version', 'keeps', 'replaces', 'deb'] satisfies (keyof AptPackage)[]

const checkPackage = (one: AptPackage): Findings => [
  isSet(one.keeps) && !isSet(one.version) && `keeps of ${one.name}: without version, any version stays. Add version.`,
  ...Object.keys(one).map(
    option =>
      !packageOptions.includes(option) && `${option} of ${one.name}. A package has ${packageOptions.join(', ')}.`,
  ),
]

const rules: Rules = {
  aptPackages: (packages, { starts = [], startServices } = {}) => [
    ...packages.filter(one => typeof one !== 'string').flatMap(checkPackage),
    startServices === false && starts.length > 0 && 'starts beside startServices: false. Remove one of them.',
  ],
  aptRepository: ({ key }) => ['content' in key && 'file' in key && 'key.file beside key.content. Remove one of them.'],
  command: options => [
    isSet(Reflect.get(options, 'want')) &&
      !isSet(Reflect.get(options, 'get')) &&
      'want without get. Use get as its guard, or remove want.',
  ],
  copy: checkPathOptions,
  editFile: ({ edits }) =>
    edits.map(edit => 'line' in edit && edit.first && !edit.match && !edit.unique && 'first without match. Add match.'),
  file: checkPathOptions,
  group: ({ system, gid = 0 }) => [system && gid >= 1000 && `system beside gid: ${gid}. Remove one of them.`],
  systemdUnit: ({ enabled, running, freshAfter, reload, validate, unitFile }) => [
    // Without `running`, it may be the service of a timer.
    enabled &&
      running &&
      unitFile !== undefined &&
      !hasLine(unitFile, '[Install]', true) &&
      'enabled, because unitFile has no [Install] section. Add one, such as WantedBy=multi-user.target.',
    reload && !freshAfter && 'reload without freshAfter. Name the files that it reloads there.',
    isSet(validate) &&
      !isSet(running) &&
      !freshAfter &&
      'validate, because nothing starts or restarts the unit. Add running: true or freshAfter.',
  ],
}

/** Throws `TypeError` if the function `name` of the catalogue has accepted an option that cannot take effect. */
export function refuseIgnoredOptions(name: string, args: readonly unknown[]): void {
  const rule = rules[name as keyof Rules] as ((...args: readonly unknown[]) => Findings) | undefined
  const findings = (rule?.(...args) ?? []).flatMap(finding => (finding ? `${name} would ignore ${finding}` : []))
  if (findings.length > 0) throw new TypeError(findings.join(' '))
}
