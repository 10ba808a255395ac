import { nodeAddresses } from '../../../kube/checks/cluster-reader.ts'
import { untilAllRespond } from '../../../kube/checks/http.ts'
import { defineSystem } from '../../../kube/systems/system.ts'

const port = 30082

export default defineSystem({
  name: 'page',
  summary: 'A static web page, served through every node.',
  vars: {
    /** 0: not installed. */
    replicas: 0,
    title: 'andamio',
    text: 'This page is served by your own cluster.',
  },
  use: ({ replicas, title, text }) =>
    replicas === 0
      ? undefined
      : {
          images: ['page'],
          manifests: ['page'],
          data: { replicas, port, title: JSON.stringify(title), text: JSON.stringify(text) },
          needs: { workers: 1 },
          next: node => `http://${node}:${port} for the web page`,
        },
  checks: () => [
    {
      title: 'The web page is served through every node',
      async look(run) {
        const addresses = nodeAddresses(run)
        const urls = [...addresses.values()].map(address => `http://${address}:${port}/`)
        await untilAllRespond(run, urls, 60)
        return urls.join(', ')
      },
    },
  ],
})
