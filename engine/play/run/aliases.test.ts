import { expect, it } from 'vitest'
import { labOf, runningOnLocalhost } from '../testing/lab.ts'
import { createRun, performSteps } from '../testing/runs.ts'

/** The public members of the class `Run` in 0.8.0. */
const released = `acceptLocalResults ahead api apiWriter apis changedOn close closeApi consent count counts disconnect
  earlyExitReminders emit failures fetchedFrom find foldRule found gate heldBy hostWriter hostsIn inProgress inTurn
  isPartial isRepeatable lab lease limited onAnswers options playbook ports provider reach refreshFacts
  refuseNameConflict remind reminders reportedFailures roundTrips session setFact signal skippedFetch skippedLocal
  stateFolder takesPart tell values varsOf view warnOnce`.split(/\s+/)

it('a run has every member that a release had', () => {
  const run = createRun({})
  expect(released.filter(name => !(name in run))).toEqual([])
})

it('a step of a released playbook reads and changes the run by those names', async () => {
  // biome-ignore lint/suspicious/noExplicitAny: the type that released playbooks are compiled against
  async function perform(run: any): Promise<void> {
    run.tell('colour', 'red')
    run.setFact('size', 3)
    run.found = new Map([...run.found, ['gone', runningOnLocalhost]])
    run.count('a', 'changed')
    const { lab } = run.view('a')
    const facts = [lab.fact('colour').value, lab.fact('size').value, lab.addressOf('gone').value]
    run.remind([run.hostsIn('all'), run.limited, run.varsOf('a', 'web').port, ...facts].join(' '))
    run.reminders.push('Second.')
  }
  const lab = { ...labOf(['a']), hosts: [{ name: 'a', groups: ['all'], size: {}, vars: { web: { port: 80 } } }] }
  const { events } = await performSteps([{ title: 'Own', roles: [], groups: [], perform }], { lab })
  expect(events.slice(1)).toMatchObject([
    { text: 'a false 80 red 3 127.0.0.1', closing: true },
    { text: 'Second.', closing: true },
    { type: 'run.end', exit: 0, hosts: { a: { changed: 1 } } },
  ])
})
