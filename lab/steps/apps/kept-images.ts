import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { buildLogFact } from '../../../kube/images/kept-tags.ts'
import { readBuildLog } from '../../../kube/registry/builds.ts'

/** Precedes the steps of every playbook but an update, so that all of them agree on the tags of the user's images. */
export const keepUserImages = (): Step =>
  defineStep({
    title: "Read the lab's builds",
    offline: true,
    perform: async run => run.facts.set(buildLogFact, await readBuildLog(run.stateFolder)),
  })
