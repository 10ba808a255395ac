/** The add-ons that a lab can run. To add one: a folder below systems/, and one more line here. */
export { default as ingress } from '../../systems/ingress/system.ts'
export { default as loadBalancers } from '../../systems/metallb/system.ts'
export { default as metrics } from '../../systems/metrics/system.ts'
export { default as monitoring } from '../../systems/monitoring/system.ts'
export { default as policies } from '../../systems/policies/system.ts'
export { default as probe } from '../../systems/probe/system.ts'
export { default as serviceLb } from '../../systems/service-lb/system.ts'
export { default as volumes } from '../../systems/volumes/system.ts'
