import { copyFile, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gatewayApi, saveCrds } from '../kube/manifest/gateway/crds.ts'
import type { MirrorStep } from './step.ts'

const module = `sigs.k8s.io/gateway-api@${gatewayApi.version}`

/** Needed only by a lab that serves Gateway API. */
export const gatewayCrds: MirrorStep = {
  name: 'go-gateway-api',
  summary: `The CRDs of Gateway API ${gatewayApi.version} from their Go module`,
  needs: [],
  debianPackages: [],
  usesGo: true,
  coldSeconds: 2,
  inputs: async () => ['revision 1', gatewayApi.sha256],
  async build(work) {
    const options = { cwd: work.scratch, env: { GOTOOLCHAIN: 'local', GOWORK: 'off' } }
    await work.run('go', ['mod', 'download', module], options)
    const root = join((await work.run('go', ['env', 'GOMODCACHE'], options)).trim(), module)
    const folder = join(root, 'config/crd/standard')
    const texts = await Promise.all((await readdir(folder)).map(name => readFile(join(folder, name), 'utf8')))
    await saveCrds(texts.join('\n---\n'), module, work.out)
    await copyFile(join(root, 'LICENSE'), join(work.out, 'LICENSE'))
  },
}
