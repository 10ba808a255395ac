// Steps of the shipped playbooks that are not promised to users. A new step goes here.

export { sshConfig } from '../commands/ssh-config/ssh-config.ts'
export { prepareForKubeadm } from '../steps/manual-cluster.ts'
export { askToStopNodes } from '../steps/pod-data.ts'
export { deferLoadErrors } from './loaded-roles.ts'
export { restorePhases } from './phases.ts'
