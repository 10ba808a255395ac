import { defineSystem } from '../../../kube/systems/system.ts'
import { requestSite } from '../../../systems/site-address.ts'
import { checks, disruptiveChecks } from './checks.ts'

export default defineSystem({
  name: 'ml-serving',
  summary: 'A neural network that reads handwritten digits, served as TensorFlow Serving does.',
  vars: {
    /** Of the model servers and of the gateway. Under load they become twice as many. 0: not installed. */
    replicas: 0,
  },
  requires: ['ingress', 'metrics', 'policies'],
  use: ({ replicas }) =>
    replicas === 0
      ? undefined
      : {
          images: ['ml-serving/model', 'ml-serving/tf-serving', 'ml-serving/gateway'],
          manifests: ['ml-serving'],
          data: { model: 'digits', replicas, mostReplicas: 2 * replicas },
          disturbs:
            'This deletes pods of ml-serving, gives it a model that does not exist, and sends load until it scales up.',
        },
  request: (run, node) => requestSite(run, node, 'ml', '/'),
  checks,
  disruptiveChecks,
})
