import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect, skipUnless } from '../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { until } from '../../../kube/checks/cluster-reader.ts'
import { limitSeconds } from '../../../kube/checks/namespace.ts'
import { runKubectl } from '../../../kube/checks/scene.ts'
import { type CheckedLab, systemsOf } from '../../../kube/systems/system.ts'
import { withRepository } from '../gitops/checks.ts'
import { addCharts, helm } from '../helm/checks.ts'
import { inWordPress, namespace } from './checks.ts'

/** Name of the second site, and of a repository with its manifests. */
const name = 'verify-site'

/** Checks of the chart `wordpress`. */
export function chartChecks({ run }: CheckedLab): readonly Check[] {
  const systems = systemsOf(run.view(sharedTarget)).map(({ system }) => system.name)
  const [hasHelm, hasGitops] = [systems.includes('helm'), systems.includes('gitops')]
  return [
    skipUnless(hasHelm, 'needs the system helm', byHelm),
    skipUnless(hasHelm && hasGitops, 'needs the systems helm and gitops', byCommit),
  ]
}

const byHelm: Check = {
  id: 'S3-07',
  title: 'Helm installs a second site with a title of its own',
  async look(run) {
    const uninstall = () => helm(run, 'uninstall', name, '-n', namespace, '--ignore-not-found', '--wait')
    await uninstall()
    try {
      await addCharts(run)
      const values = ['--set', 'title=By Helm', '--wait', '--timeout', '4m']
      await helm(run, 'install', name, 'lab/wordpress', '-n', namespace, ...values)
      const release = JSON.parse(await helm(run, 'status', name, '-n', namespace, '-o', 'json'))
      const shown = await readTitle(run)
      const summary = `the release is ${release.info.status}, the title of the site "${shown}"`
      expect(release.info.status === 'deployed' && shown === 'By Helm', summary)
      return summary
    } finally {
      await uninstall()
      await deleteSiteData(run)
    }
  },
}

const byCommit: Check = {
  id: 'site-commit',
  title: 'A commit installs a second site, and the next one changes it',
  async look(run) {
    await addCharts(run)
    const manifests = await helm(run, 'template', name, 'lab/wordpress', '-n', namespace, '--set', 'title=First')
    return withRepository(run, { name, namespace }, manifests, async push => {
      const first = await untilTitle(run, 'First')
      await push(`sed -i 's/value: "First"/value: "Second"/' deploy/* && git commit -qam Second`)
      const second = await untilTitle(run, 'Second')
      return `the site answers ${first} s after the first commit, with another title ${second} s after the second`
    }).finally(() => deleteSiteData(run))
  },
}

/** Seconds until the site has this title. */
async function untilTitle(run: Run, expected: string): Promise<string> {
  const seconds = await until(run, `the title "${expected}"`, limitSeconds, async () => {
    const now = await readTitle(run).catch((error: Error) => error.message)
    return now === expected ? true : `the title is "${now}"`
  })
  return seconds.toFixed(0)
}

/** The site's title, from its REST API. */
async function readTitle(run: Run): Promise<string> {
  const address = `/api/v1/namespaces/${namespace}/services/${name}:80/proxy/wp-json/?_fields=name`
  return (JSON.parse(await runKubectl(run, ['get', '--raw', address])) as { readonly name: string }).name
}

/** Deletes the tables of the second site and its folder for uploads. */
const deleteSiteData = (run: Run): Promise<string> =>
  inWordPress(
    run,
    `foreach ($wpdb->get_col("SHOW TABLES LIKE 'verify_site_%'") as $table) $wpdb->query("DROP TABLE $table");
     @rmdir(WP_CONTENT_DIR . '/uploads/sites/${name}');`,
  )
