import type { HostProbe } from '../resource/probe.ts'
import { type Absent, absent, type Present, present, type Resource } from '../resource/resource.ts'
import { asUser } from '../shell/as-user.ts'
import { raw, sh } from '../shell/sh.ts'
import { checkAccount } from './accounts.ts'
import { refusePassword } from './fetch.ts'
import { checkName, checkPath } from './names.ts'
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

/** Versions by normalized name; and the complex requirements that are met, by their text. */
export type PipState = { readonly [name: string]: string }

interface Requirement {
  readonly text: string
  readonly name: string
  readonly version: string | undefined
  /** It has extras or a range of versions, which only pip can judge. */
  readonly isComplex: boolean
}

/**
 * Python packages in a virtual environment, as pip names them: `flask`, `flask==3.1.0`, `flask[async]>=3,<4`. An
 * installed version that fits stays. Debian and Ubuntu do not let pip change the system's Python.
 */
export function pipPackages(packages: readonly string[], options: PipOptions): Resource<PipState> {
  const { venv, user = 'root', index } = options
  const requirements = packages.map(parseRequirement)
  if (index !== undefined) refusePassword(index)
  return {
    ...identify(requirements, options),
    diff: current =>
      requirements.flatMap(({ text, name, version, isComplex }) => {
        const before = versionsOf(current)[name] ?? null
        if (isComplex) return text in versionsOf(current) ? [] : { attribute: name, before, after: text }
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
    ...identify(
      names.map(name => parseRequirement(checkName('package name', name, /^[^[<>~,]+$/))),
      options,
    ),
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
  const probe = withPrerequisites(pipProbe(checkPath(venv), user, requirements), [
    'program python3',
    `user ${checkAccount(user)}`,
    `trusted-path ${venv}`,
  ])
  return { kind: 'pip', id: `${venv} (${names.join(' ')})`, probe }
}

/** PEP 503. */
const normalize = (name: string): string => name.toLowerCase().replace(/[-_.]+/g, '-')

function parseRequirement(text: string): Requirement {
  const [, name, rest = ''] =
    /^([a-z\d][\w.-]*)((?:\[[\w., -]+\])?(?: *(?:[=!~<>]=|[<>]) *\d[\w.!+*]*(?: *,|$))*)$/i.exec(text) ?? []
  if (name === undefined)
    throw new TypeError(`not a Python package, such as name, name==1.2 or name[extra]>=1,<2: ${JSON.stringify(text)}`)
  const version = /^==([^*,]+)$/.exec(rest)?.[1]
  return { text, name: normalize(name), version, isComplex: rest !== '' && version === undefined }
}

/** PEP 440: 2.0 is 2.0.0, 2024.01 is 2024.1, and a local label such as `+cpu` counts only if it is asked for. */
function isSameVersion(installed: string, desired: string): boolean {
  const canonical = (version: string) => version.replace(/\b0+(?=\d)/g, '').replace(/(\.0)+(?=$|[^.\d])/, '')
  return canonical(desired.includes('+') ? installed : installed.replace(/\+.*/, '')) === canonical(desired)
}

/** Prints `met REQUIREMENT` for each of its arguments that is installed, with what its extras need. */
const judgeRequirements = `import sys
from importlib.metadata import distributions
from pip._vendor.packaging.requirements import Requirement

def is_met(wanted):
    for found in distributions(name=wanted.name):
        needs = [need for need in map(Requirement, found.requires or []) if is_extra(need, wanted.extras)]
        return wanted.specifier.contains(found.version, prereleases=True) and all(map(is_met, needs))
    return False

def is_extra(need, extras):
    return need.marker and not need.marker.evaluate({"extra": ""}) and any(need.marker.evaluate({"extra": extra}) for extra in extras)

for text in sys.argv[1:]:
    if is_met(Requirement(text)):
        print("met", text)`

/** Reads the names of the metadata folders: `pip list` takes half a second. */
function pipProbe(venv: string, user: string, requirements: readonly Requirement[]): HostProbe<PipState> {
  const complex = requirements.flatMap(({ text, isComplex }) => (isComplex ? text : []))
  const judge = asUser(user, sh`${`${venv}/bin/python`} -IBc ${judgeRequirements} ${complex}`)
  return {
    of: 'host',
    keys: [],
    script: () => sh`printf '%s\n' ${venv}/lib/python*/site-packages/*-info
${raw(complex.length > 0 ? sh`[ ! -x ${`${venv}/bin/pip`} ] || ${raw(judge)}` : '')}`,
    parse: output => {
      const installed = [...output.matchAll(/\/([\w.]+)-([^/-]+?)(?:-py[\d.]+)?\.(?:dist|egg)-info$/gm)]
        .map(([, name = '', version = '']) => [normalize(name), version] as const)
        .filter(([name]) => requirements.some(wanted => wanted.name === name))
      const met = complex.filter(text => output.split('\n').includes(`met ${text}`)).map(text => [text, 'met'] as const)
      return installed.length > 0 ? present(Object.fromEntries([...installed, ...met])) : absent
    },
  }
}
