/**
 * Tests kube/ against a real kube-apiserver and etcd on loopback: apply, diff, drift, refusals, readiness, pruning,
 * tokens, draining, kubeadm's addons, an unhealthy control plane, a restart of the API, changed credentials, and what
 * a restore does to objects. Needs the mirror's programs.
 */

import { afterAll, beforeAll, describe } from 'vitest'
import { addonsOf } from '../support/api/addons.ts'
import { backupObjects } from '../support/api/backup-objects.ts'
import { controlPlaneOf } from '../support/api/control-plane.ts'
import { fileManager } from '../support/api/file-manager.ts'
import { manifests } from '../support/api/manifests.ts'
import { nodes } from '../support/api/nodes.ts'
import { own } from '../support/api/own-manifests.ts'
import { pruning } from '../support/api/pruning.ts'
import { begin, end } from '../support/api/stage.ts'
import { trouble } from '../support/api/trouble.ts'

beforeAll(() => begin())

manifests()
pruning()
nodes()
controlPlaneOf()
own()
fileManager()
addonsOf()
trouble()

describe('restore', backupObjects)

afterAll(end)
