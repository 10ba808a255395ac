// Steps of the shipped playbooks that are not promised to users. A new step goes here.

export { restorePhases } from './phases.ts'
