import type { HostProbe } from '../resource/probe.ts'
import { type Absent, absent, type Present, present, type Resource } from '../resource/resource.ts'
import { asUser } from '../shell/as-user.ts'
import { raw, sh } from '../shell/sh.ts'
import { checkAccount } from './accounts.ts'
import { refusePassword } from './fetch.ts'
import { checkPath } from './names.ts'
import { missingPrerequisitesFor } from './obstacles.ts'
import { findMissingPrerequisite, withPrerequisites } from './prerequisites.ts'

export interface PipOptions {
  /** The virtual environment. It is created if it is missing, for which the host needs the package python3-venv. */
  readonly venv: string
  /** The user who owns it and runs pip. Default `root`. */
  readonly user?: string
  /** URL of the package index. Default: the host's setting, else PyPI. */
  readonly index?: string
}

/** Versions by normalized name. */
export type PipState = { readonly [name: string]: string }

interface Requirement {
  readonly text: string
  readonly name: string
  readonly version: string | undefined
}

/**
 * Python packages in a virtual environment, each as `name` or `name==version`. Without a version, an installed one
 * stays. Debian and Ubuntu do not let pip change the system's Python.
 */
export function pipPackages(packages: readonly string[], options: PipOptions): Resource<PipState> {
  const { venv, user = 'root', index } = options
  const requirements = packages.map(parseRequirement)
  if (index !== undefined) refusePassword(index)
  return {
    ...identify(requirements, options),
    diff: current =>
      requirements.flatMap(({ name, version }) => {
        const before = versionsOf(current)[name] ?? null
        const isMet = before !== null && (version === undefined || isSameVersion(before, version))
        return isMet ? [] : { attribute: name, before, after: version ?? 'installed' }
      }),
    refuse: (current, will) => findMissingPrerequisite(`pip ${venv}`, missingPrerequisitesFor(user, current), will),
    apply: async on => {
      // Pass all requirements, so that pip keeps the declared version of a package that another depends on.
      const install = sh`[ -x ${`${venv}/bin/pip`} ] || python3 -m venv ${venv}
${pip(venv)} install ${index === undefined ? [] : ['--index-url', index]} -- ${requirements.map(({ text }) => text)}`
      const script = sh`umask 022
[ -d ${venv} ] || { mkdir -p -- ${venv}; chown -h -- ${`${user}:`} ${venv}; }
${raw(asUser(user, install))}`
      await on.run(script, { what: `pip install ${packages.join(' ')}`, timeoutSeconds: 1800 })
    },
  }
}

/** Removes Python packages from a virtual environment. Their dependencies stay. */
export function pipPackagesAbsent(names: readonly string[], options: Omit<PipOptions, 'index'>): Resource<PipState> {
  const { venv, user = 'root' } = options
  return {
    ...identify(names.map(parseRequirement), options),
    diff: current =>
      Object.entries(versionsOf(current)).map(([attribute, before]) => ({ attribute, before, after: null })),
    refuse: (current, will) => findMissingPrerequisite(`pip ${venv}`, missingPrerequisitesFor(user, current), will),
    apply: async on => {
      await on.run(asUser(user, sh`${pip(venv)} uninstall --yes -- ${names}`), {
        what: `pip uninstall ${names.join(' ')}`,
      })
    },
  }
}

const pip = (venv: string) => [`${venv}/bin/python`, '-Im', 'pip', '--no-input', '--disable-pip-version-check']

const versionsOf = (current: Present<PipState> | Absent): PipState => (current.is === 'present' ? current.state : {})

function identify(requirements: readonly Requirement[], { venv, user = 'root' }: PipOptions) {
  const names = requirements.map(({ name }) => name)
  const probe = withPrerequisites(pipProbe(checkPath(venv), names), [
    'program python3',
    `user ${checkAccount(user)}`,
    `trusted-path ${venv}`,
  ])
  return { kind: 'pip', id: `${venv} (${names.join(' ')})`, probe }
}

/** PEP 503. */
const normalize = (name: string): string => name.toLowerCase().replace(/[-_.]+/g, '-')

function parseRequirement(text: string): Requirement {
  const [, name, version] = /^([a-z\d][\w.-]*)(?:==(\d[\w.!+]*))?$/i.exec(text) ?? []
  if (name === undefined) throw new TypeError(`not a Python package (name or name==version): ${JSON.stringify(text)}`)
  return { text, name: normalize(name), version }
}

/** PEP 440: 2.0 is 2.0.0, 2024.01 is 2024.1, and a local label such as `+cpu` counts only if it is asked for. */
function isSameVersion(installed: string, desired: string): boolean {
  const canonical = (version: string) => version.replace(/\b0+(?=\d)/g, '').replace(/(\.0)+(?=$|[^.\d])/, '')
  return canonical(desired.includes('+') ? installed : installed.replace(/\+.*/, '')) === canonical(desired)
}

/** Reads the names of the metadata folders: `pip list` takes half a second. */
const pipProbe = (venv: string, names: readonly string[]): HostProbe<PipState> => ({
  of: 'host',
  keys: [],
  script: () => sh`printf '%s\n' ${venv}/lib/python*/site-packages/*-info`,
  parse: output => {
    const installed = [...output.matchAll(/\/([\w.]+)-([^/-]+?)(?:-py[\d.]+)?\.(?:dist|egg)-info$/gm)]
      .map(([, name = '', version = '']) => [normalize(name), version] as const)
      .filter(([name]) => names.includes(name))
    return installed.length > 0 ? present(Object.fromEntries(installed)) : absent
  },
})
