import { buildServiceLb } from '../support/manifests/service-lb.ts'

await buildServiceLb()
