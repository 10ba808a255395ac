// Gives playbooks their words, and finds the lab's playbook: the one that the inventory names, or playbooks/up.mjs.
import { existsSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { usageError } from '../../engine/errors.ts'
import type { Options } from '../../engine/play/arguments/options.ts'
import { inOrder } from '../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../engine/play/plays/step.ts'
import { importUserModule } from '../../engine/play/roles/load-role.ts'
import { defineRole } from '../../engine/play/roles/role.ts'
import { enableTypeScript } from '../../engine/process/module-hooks.mjs'
import { expandHome } from '../../engine/state/home.ts'
import type { Deployment } from '../apps/deploy/deployment.ts'
import type { Job } from '../commands/command.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import { importShippedPlays, type LabPlaysContext, listLabPlays, playFor, shippedPlaybook } from './lab-plays.ts'
import { createStages, flatten, groupStages, isForApp, type StepList, takesAll } from './stages.ts'
import type { Steps, Words } from './steps.ts'
import { strictWords } from './validation.ts'
import * as vocabulary from './vocabulary.ts'

export interface PlaybookContext {
  readonly name: string
  readonly options: Options
  readonly ownRoles: OwnRoles
  readonly deployment: Deployment
}

type NamedPlaybook = NonNullable<OwnRoles['playbook']>

const shippedSteps: Steps = words => words.internal.labPlays(words)

/** The steps that a job takes from the lab's playbook. */
export async function selectSteps(context: PlaybookContext, job: Job): Promise<StepList> {
  const { playbook } = context.ownRoles
  if (playbook === undefined) return listSteps(context, shippedSteps, job)
  try {
    return await selectOwnSteps(context, playbook, job)
  } catch (error) {
    if (job !== 'health') throw error
    return [await listSteps(context, shippedSteps, job), failingStep('Load the playbook', error)]
  }
}

async function selectOwnSteps(context: PlaybookContext, playbook: NamedPlaybook, job: Job): Promise<StepList> {
  let hasLabPlays = false
  const list = await listSteps(context, await collectSteps(playbook), job, {
    // The command may be typed in any folder, and `grade` runs it among a student's files.
    folder: dirname(playbook.file),
    onLabPlays: () => (hasLabPlays = true),
  })
  const { hasCluster, roles } = context.ownRoles
  const played = flatten([list]).flatMap(step => step.roles?.map(({ name }) => name) ?? [])
  const needed = [...(hasCluster ? [vocabulary.roles.kubernetes] : []), ...roles]
  const isComplete = needed.every(({ name }) => played.includes(name))
  // Only `labPlays` has the places for a restore's steps, and for those of `--app`.
  if ((isForApp(job) || isComplete) && (hasLabPlays || takesAll(job))) return list
  throw usageError({
    code: 'playbook-invalid',
    message: `The playbook does not return labPlays, which ${context.name} needs`,
    place: playbook.file,
    cause: "The inventory's playbook takes the place of up.mjs, so its steps must build the whole lab.",
    next: 'Return [labPlays(words, options), your steps]: docs/reference/playbooks.md. Only a lab without a control plane and without `roles:` needs none.',
  })
}

/** Calls a playbook's function with the words for a job. */
export async function listSteps(
  { name, options, ownRoles, deployment }: PlaybookContext,
  steps: Steps,
  job: Job = 'build',
  { folder, onLabPlays }: { readonly folder?: string; onLabPlays?(): void } = {},
): Promise<StepList> {
  const shipped = await importShippedPlays()
  const context: LabPlaysContext = { job, deployment, ownRoles: job === 'health' ? deferErrors(ownRoles) : ownRoles }
  const play = playFor(context)
  const restrictExport = () =>
    play('Restrict the NFS export to the remaining nodes', {
      on: 'storage',
      roles: [vocabulary.roles.nfsServerNarrowed],
    })
  const words: Words = {
    ...vocabulary,
    play,
    roles: strictWords(name, 'role', vocabulary.roles),
    phases: groupStages(createStages({ ...context, mayOverlap: true }), restrictExport),
    local: localFor(context, folder),
    internal: {
      labPlays(given, changes) {
        onLabPlays?.()
        return listLabPlays(shipped, context, given, changes)
      },
    },
  }
  return steps(strictWords(name, 'step', words), options)
}

/** The word `local` for a job. The step's `cwd` is relative to `folder`, if there is one. */
const localFor =
  ({ job, deployment }: LabPlaysContext, folder: string | undefined): Words['local'] =>
  (title, options, work) => {
    const step = vocabulary.local(title, options, work)
    // Even its guards are commands.
    if (job === 'survey' || job === 'health') return inOrder()
    const cwd = folder && resolve(folder, expandHome(options.cwd ?? '.'))
    return deployment.changingSources(cwd ? vocabulary.local(title, { ...options, cwd }, work) : step)
  }

/** While this global is set, `playbook` of playbooks/lib/playbook.mjs hands over its steps, and does not run them. */
const collector = Symbol.for('andamio.collector')

/** A module is evaluated once, but `up --watch` asks in every round. */
const collected = new Map<string, Steps>()

async function collectSteps({ file, place }: NamedPlaybook): Promise<Steps> {
  const invalid = (cause: string, next: string, at = place) =>
    usageError({ code: 'playbook-invalid', message: `The playbook ${file} cannot be loaded`, place: at, cause, next })
  if (!existsSync(file))
    throw invalid('there is no such file', "Correct `playbook`: it is relative to the inventory's file.")
  if (realpathSync(file) === fileURLToPath(shippedPlaybook)) return shippedSteps
  // For the roles that it imports.
  enableTypeScript()
  // A playbook may use zx's globals, as it does when zx runs it. zx cannot be bundled, so its name is a variable.
  const globals: string = 'zx/globals'
  await import(globals)
  Reflect.set(globalThis, collector, (steps: Steps) => collected.set(file, steps))
  await importUserModule(file, invalid).finally(() => Reflect.deleteProperty(globalThis, collector))
  const steps = collected.get(file)
  if (steps) return steps
  throw invalid(
    'it does not call playbook()',
    'Write await playbook(NAME, { summary }, steps): docs/reference/playbooks.md.',
    file,
  )
}

/** A user's role that cannot be loaded fails only its own step, so the other roles are still checked. */
const deferErrors = (given: OwnRoles): OwnRoles => ({
  ...given,
  plays(title, ...stages) {
    try {
      return given.plays(title, ...stages)
    } catch (error) {
      return [failingStep(title, error)]
    }
  },
})

function failingStep(title: string, error: unknown): Step {
  const fail = (): never => {
    throw error
  }
  const role = defineRole({ name: 'unloaded', summary: '', vars: {}, resources: fail })
  return defineStep({ title, rolesOn: () => [role], perform: fail })
}
