import { expect } from 'vitest'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { readFolder } from '../../../kube/manifest/folders.ts'
import { manifestResources } from '../../../kube/manifest/pipeline.ts'
import { flannelVars } from '../../../kube/nodes/pod-network.ts'
import { images } from '../../../kube/versions.ts'
import { step } from '../step.ts'
import { play } from './stage.ts'

/** The manifests of the project. */
export function own(): void {
  step("the project's own manifests are accepted unchanged, and a second run changes nothing", async () => {
    const storage = { address: '10.0.0.20', path: '/srv', mountOptions: () => '[hard]' }
    const data = {
      images,
      network: flannelVars.vars,
      apiAddress: '10.0.0.10',
      apiPort: 6443,
      workers: 3,
      probe: { files: true },
      image: (name: string) => name,
      storage,
    }
    const resources = manifestResources(new Catalog('lab', [readFolder('flannel', data), readFolder('probe', data)]))
    expect((await play(resources)).length, 'objects').toEqual(resources.length)
    expect(await play(resources), 'changes of the second run').toEqual([])
  })
}
