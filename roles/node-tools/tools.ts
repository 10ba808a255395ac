// What a person needs on a host, and the cluster does not. So a tool that cannot be installed is no failure.
import { createReadStream, readFileSync, statSync } from 'node:fs'
import { stringify } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { absent, present, type Resource } from '../../engine/resource/resource.ts'
import { runWhenUnlocked, throwIfAptFailed } from '../../engine/resources/apt-get.ts'
import { asUser } from '../../engine/shell/as-user.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { apiPort, serverName } from '../../kube/api/cluster.ts'
import { criSocket, nodePaths } from '../../kube/kubeadm/config.ts'

export interface Tool {
  readonly name: string
  /** A read-only shell condition. */
  readonly isInstalled: string
  install(on: HostShell): Promise<unknown>
}

/** Lists the tools that could not be installed. They are not tried again, so that `up` stays quick offline. */
export const skippedFile = '/var/lib/andamio/skipped-tools'

/** The state has the names of the tools to install. It is absent on a new host, whatever its image has. */
export function toolsInstalled(
  tools: readonly Tool[],
  onSkipped: (tool: string, why: string) => void,
): Resource<readonly string[]> {
  const listMissing = tools
    .map(({ name, isInstalled }) => sh`{ ${raw(isInstalled)}; } || grep -qsxF ${name} ${skippedFile} || echo ${name}`)
    .join('\n')
  const parseNames = (output: string): readonly string[] => output.split('\n').filter(Boolean)
  return {
    kind: 'tools',
    id: 'for work by hand',
    probe: {
      of: 'host',
      keys: [],
      script: () => sh`if [ -e ${skippedFile} ]; then ${raw(listMissing)}; else echo absent; fi`,
      parse: output => (output === 'absent' ? absent : present(parseNames(output))),
    },
    diff(current) {
      const names = current.is === 'present' ? current.state : tools.map(({ name }) => name)
      return names.length === 0 ? [] : [{ attribute: 'tools', before: null, after: names.join(', ') }]
    },
    async apply(on) {
      const what = 'look for missing tools'
      const missing = parseNames(await on.run(listMissing, { what }))
      const causes = new Map<string, string>()
      for (const { name, install } of tools.filter(({ name }) => missing.includes(name)))
        await install(on).catch((error: Error) => {
          on.signal.throwIfAborted()
          // A lock passes, so the next run must try again.
          if (error instanceof AndamioError && error.failure.code === 'apt-locked') throw error
          causes.set(name, (error instanceof AndamioError && error.failure.stderr?.at(-1)) || error.message)
        })
      const skip = sh`mkdir -p "$(dirname ${skippedFile})"; { ${raw(listMissing)}; } | tee -a ${skippedFile}`
      for (const name of parseNames(await on.run(skip, { what })))
        onSkipped(name, causes.get(name) ?? 'it is still missing after its installation')
    },
  }
}

const hasPrograms = (...names: readonly string[]): string =>
  names.map(name => sh`command -v ${name} >/dev/null`).join(' && ')

/**
 * Unlike `aptPackages`, gives up soon without a network: apt asks a silent DNS server again for every package. dpkg
 * itself is never interrupted.
 */
async function installPackages(on: HostShell, names: readonly string[]): Promise<void> {
  const what = `apt-get install ${names.join(' ')}`
  const prelude = `export RES_OPTIONS='timeout:2 attempts:2'
set -- -q -y -o Acquire::Retries=0 -o Acquire::EnableSrvRecords=false -o Acquire::http::Timeout=10 -o DPkg::Lock::Timeout=0`
  const install = sh`apt-get "$@" -o Dpkg::Options::=--force-confold --no-install-recommends --no-upgrade --no-remove install ${names}`
  // Each call waits by itself: the locks may never stay free long enough for all three.
  const run = (command: string) => runWhenUnlocked(on, `${prelude}\n${command}`, what)
  await run('timeout 120 apt-get "$@" update')
  for (const command of [`timeout 300 ${install} --download-only`, install])
    throwIfAptFailed(on, await run(command), what)
}

/** Writes a file unless the path is taken, even by a dangling link. */
const createScript = (path: string, content: string): string =>
  sh`if [ ! -e ${path} ] && [ ! -L ${path} ]; then mkdir -p "$(dirname ${path})"; printf %s ${content} >${path}; fi`

export const editors: Tool = {
  name: 'vim, nano, less, jq, bash-completion',
  isInstalled: `${hasPrograms('vim', 'nano', 'less', 'jq')} && [ -e /usr/share/bash-completion/bash_completion ]`,
  install: on => installPackages(on, ['vim', 'nano', 'less', 'jq', 'bash-completion']),
}

export const networkTools: Tool = {
  name: 'wget, nslookup, nc',
  isInstalled: hasPrograms('wget', 'nslookup', 'nc'),
  install: on => installPackages(on, ['wget', 'bind9-dnsutils', 'netcat-openbsd']),
}

/** Gives a program a name on every user's PATH, if the host has the program and the name is free. */
function linkProgram(program: string, name: string, ...then: readonly string[]): Tool {
  const link = `/usr/local/bin/${name}`
  const script = ['umask 022', ...then, sh`ln -s "$(command -v ${program})" ${link}`].join('\n')
  return {
    name,
    isInstalled: sh`[ -e ${link} ] || [ -L ${link} ] || ! ${raw(hasPrograms(program))}`,
    install: on => on.run(script, { what: `link ${name}` }),
  }
}

/** bash-completion reads each file here at the first Tab after its command. */
const completions = '/usr/local/share/bash-completion/completions'

/** Debian has it in /usr/sbin, which is only on root's PATH. */
export const showmount: Tool = linkProgram('showmount', 'showmount')

/** Unlike an alias, a link also works in scripts and behind `watch`. */
export const shortKubectl: Tool = linkProgram(
  'kubectl',
  'k',
  createScript(`${completions}/k`, 'source <(kubectl completion bash)\ncomplete -o default -F __start_kubectl k\n'),
)

/** The export is closed to all but its owner and its group, which has no name until then. */
export const exportGroup = (account: string, gid: number): Tool => ({
  name: 'access to the export',
  isInstalled: sh`id -G ${account} | grep -qw ${gid}`,
  install(on) {
    const script = sh`getent group ${gid} >/dev/null || groupadd --gid ${gid} ${`nfs-${gid}`}
usermod --append --groups ${gid} ${account}`
    return on.run(script, { what: `add ${account} to the export's group` })
  },
})

export const crictlSettings = { path: '/etc/crictl.yaml', content: `runtime-endpoint: ${criSocket}\ntimeout: 30\n` }

const settingsFiles = [
  crictlSettings,
  ...['kubectl', 'kubeadm', 'crictl'].map(name => ({
    path: `${completions}/${name}`,
    content: `source <(${name} completion bash)\n`,
  })),
]

export const nodeSettings: Tool = {
  name: 'settings',
  isInstalled: settingsFiles.map(({ path }) => sh`[ -e ${path} ]`).join(' && '),
  install: on =>
    on.run(['umask 022', ...settingsFiles.map(({ path, content }) => createScript(path, content))].join('\n'), {
      what: 'configure crictl and completion',
    }),
}

/** `findProgram` returns the path of the mirror's crictl on this machine. Without it, the package is installed. */
export const crictl = (findProgram?: () => Promise<string>): Tool => ({
  name: 'crictl',
  isInstalled: hasPrograms('crictl'),
  async install(on) {
    if (!findProgram) return installPackages(on, ['cri-tools'])
    const path = await findProgram()
    const script = sh`cd /usr/local/bin; cat >.crictl; [ "$(stat -c %s .crictl)" = ${statSync(path).size} ]
chmod 755 .crictl; sync .crictl; mv .crictl crictl`
    return on.run(script, { what: 'copy crictl', stdin: () => createReadStream(path), timeoutSeconds: 600 })
  },
})

/** Copies them from the image that the shell variable `image` names, so that they match etcd's version. */
export const copyEtcdToolsScript = `folder=$(mktemp -d)
ctr --namespace k8s.io images mount "$image" "$folder" >/dev/null
trap 'ctr --namespace k8s.io images unmount --rm "$folder" >/dev/null; rmdir "$folder"' EXIT
for name in etcdctl etcdutl; do
  install "$folder/usr/local/bin/$name" /usr/local/bin/.new; sync /usr/local/bin/.new
  mv /usr/local/bin/.new "/usr/local/bin/$name"
done`

export const etcdTools = (image: string): Tool => ({
  name: 'etcdctl, etcdutl',
  isInstalled: hasPrograms('etcdctl', 'etcdutl'),
  install(on) {
    // With an external etcd, a control plane has neither the manifest nor the image.
    const script = sh`image=$(sed -n 's/^ *image: //p' ${nodePaths().manifests}/etcd.yaml) ||
  { image=${image}; crictl pull "$image"; }
${raw(copyEtcdToolsScript)}`
    return on.run(script, { what: 'install etcdctl and etcdutl', timeoutSeconds: 600 })
  },
})

const loginPlugin = '/usr/local/sbin/kubectl-login'

/** With the names that kubeadm uses by default, which tutorials assume. */
function formatKubeconfig(account: string): string {
  const [command, ...args] = account === 'root' ? [loginPlugin] : ['sudo', loginPlugin]
  const exec = { apiVersion: 'client.authentication.k8s.io/v1', interactiveMode: 'Never', command, args }
  const cluster = {
    server: `https://127.0.0.1:${apiPort}`,
    'tls-server-name': serverName,
    'certificate-authority': '/usr/local/share/kubernetes-ca.crt',
  }
  const [user, context] = ['kubernetes-admin', 'kubernetes-admin@kubernetes']
  return stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'kubernetes', cluster }],
    users: [{ name: user, user: { exec } }],
    contexts: [{ name: context, context: { cluster: 'kubernetes', user } }],
    'current-context': context,
  })
}

/** An existing ~/.kube/config is the user's, and stays. */
export const kubeconfigs = (accounts: readonly string[]): Tool => ({
  name: 'kubeconfig',
  isInstalled: [
    sh`[ -x ${loginPlugin} ]`,
    ...accounts.map(account => sh`[ -e "$(getent passwd ${account} | cut -d : -f 6)/.kube/config" ]`),
  ].join(' && '),
  install(on) {
    const content = readFileSync(new URL('./kubectl-login.sh', import.meta.url))
    const writes = accounts.map(account =>
      asUser(account, `umask 077; ${createScript('.kube/config', formatKubeconfig(account))}`),
    )
    return on.run([`${loginPlugin} >/dev/null`, ...writes].join('\n'), {
      what: 'write ~/.kube/config',
      file: { path: loginPlugin, content, mode: '0755', owner: 'root:root' },
    })
  },
})
