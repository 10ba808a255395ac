/**
 * Tasks of kubernetes.io on the inventory `practice` with `fullstack`, as an ordinary user without kubectl: from this
 * machine, on the node with an editor, and in Chromium. With the argument `one-host`, the lab has one host, the ingress
 * and the file manager, and the tasks that need other add-ons are left out.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { causesIn } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { secondsOfPlay } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

suiteNeeds('chromium', 'vi', 'script', 'openssl', 'curl')

const isOneHost = process.argv.includes('one-host')
const user = useOrdinaryUser([...wholeMirror, crictlProgram], 'practice')
const vars = {
  ingress: { installed: true },
  'file-manager': { variant: 'advanced2' },
  images: { names: [] },
  manifests: { folders: [] },
}
const lab = useNewLab({
  name: 'practice',
  user,
  ...(isOneHost ? { from: 'single', inventory: { vars } } : { from: 'practice' }),
})

/** Runs lines in a terminal of the user, in which `keys` are typed. $IMAGE has a shell, tar and a web server. */
async function type(lines: string, keys = ''): Promise<string> {
  const prelude = sh`set -e; cli=$PWD/playbooks/lib/cli.mjs; cd
[ -d bin ] || { mkdir bin; ln -s /usr/bin/* bin; ln -sf ${process.execPath} bin; rm -f bin/kubectl; }; PATH=$HOME/bin
andamio() { name=$1; shift; node "$cli" "$name" --inventory ${lab.inventory} "$@"; }
kubectl() { andamio kubectl "$@"; }
on_node() { ssh -t -F lab.ssh cp "$@"; }
await() { for _ in $(seq 60); do "$@" && return; sleep 1; done; false; }
IMAGE=$(cat image 2>/dev/null || :)`
  const script = sh`printf %s ${keys} | TERM=vt100 timeout 150 script -qec ${`${prelude}\n${lines}`} /dev/null`
  return (await runScript(lab.within, script)).replaceAll('\r', '')
}

const apply = (object: object): string =>
  sh`echo ${JSON.stringify(object)} | sed "s|IMAGE|$IMAGE|" | kubectl apply -f -`
const vim = (command: string): string => `:${command}\r:wq\r`
const etcdctl =
  'sudo etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key'
let hints = ''

step(
  'up builds the lab as planned',
  async () => {
    if (!isOneHost) await lab.extend({ vars: { fullstack: { replicas: 1 } } })
    const isKept = existsSync(join(lab.stateFolder, 'hosts'))
    const up = await (isKept ? lab.succeed('up') : lab.converge('the lab', { exact: true }))
    say(`tools: ${secondsOfPlay(up, 'Install tools').toFixed(1)} s of ${up.seconds.toFixed(0)} s`)
    hints = up.events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : [])).join('\n')
    expect.soft(hints).not.toContain('Not installed')
    await type(`andamio ssh-config >lab.ssh
kubectl -n ingress get daemonset traefik -o jsonpath='{..image}' >image`)
  },
  firstUp,
)

type Task = readonly [title: string, lines: string, expected: RegExp, keys?: string]

const tasks: readonly Task[] = [
  [
    'a default namespace',
    `kubectl create namespace dev; kubectl create cm notes; kubectl config set-context --current --namespace=dev
kubectl create cm notes; kubectl delete cm notes; kubectl get cm -A --field-selector metadata.name=notes`,
    /AGE\ndefault +notes.*$/,
  ],
  [
    'a Deployment with a Service',
    `kubectl create deployment web --image=$IMAGE -- traefik --ping; kubectl expose deployment web --port=8080
kubectl rollout status deployment/web`,
    /successfully rolled out/,
  ],
  [
    'edit',
    'kubectl create cm colour --from-literal=is=red; kubectl edit cm colour; kubectl get cm colour -o yaml',
    /edited.*is: blue/s,
    vim('%s/is: red/is: blue/'),
  ],
  ['a shell in a container', 'kubectl exec -it deploy/web -- tty', /\/dev\/pts/],
  [
    'cp',
    `pod=$(kubectl get pods -o jsonpath='{.items[0].metadata.name}'); echo copied >sent
kubectl cp sent $pod:/tmp/file; kubectl cp $pod:/tmp/file back; cat back`,
    /copied$/,
  ],
  ['port-forward', 'kubectl port-forward service/web 18015:8080 & await curl -sf http://127.0.0.1:18015/ping', /OK/],
  [
    'a user by CSR',
    `openssl genrsa -out myuser.key 3072; openssl req -new -key myuser.key -out myuser.csr -subj /CN=myuser
kubectl apply -f - <<EOF
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: { name: myuser }
spec: { request: $(base64 -w0 myuser.csr), signerName: kubernetes.io/kube-apiserver-client, usages: [client auth] }
EOF
kubectl certificate approve myuser; kubectl wait csr myuser --for=jsonpath='{.status.certificate}'
kubectl get csr myuser -o jsonpath='{.status.certificate}' | base64 -d >myuser.crt
kubectl config set-credentials myuser --client-key=myuser.key --client-certificate=myuser.crt --embed-certs=true
kubectl config set-context myuser --cluster=kubernetes --user=myuser; kubectl --context myuser auth whoami`,
    /Username +myuser/,
  ],
  [
    'a Role for that user',
    `kubectl create role developer --verb=list --resource=pods
kubectl create rolebinding developer --role=developer --user=myuser; kubectl --context myuser -n dev get pods`,
    /web-.*Running/,
  ],
  [
    'a static pod',
    `on_node "kubectl run static-web --image=$IMAGE --dry-run=client -o yaml | sudo tee /etc/kubernetes/manifests/web.yaml"
await kubectl -n default get pod static-web-cp; on_node sudo rm /etc/kubernetes/manifests/web.yaml`,
    /static-web-cp +\d/,
  ],
  ['crictl', `on_node "sudo crictl ps -o json | jq -r '.containers[].metadata.name'"`, /^kube-apiserver$/m],
  ['completion', `on_node "bash -ic '_completion_loader kubectl; complete -p kubectl'"`, /__start_kubectl/],
  [
    'an etcd snapshot',
    `on_node "${etcdctl} snapshot save snapshot.db && sudo etcdutl --write-out=table snapshot status snapshot.db"`,
    /TOTAL KEYS/,
  ],
]

const denyAll = apply({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name: 'deny' },
  spec: { podSelector: {} },
})
const claimSpec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '10Mi' } } }
const podSpec = {
  containers: [{ name: 'web', image: 'IMAGE', volumeMounts: [{ name: 'data', mountPath: '/data' }] }],
  volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
}
const addonTasks: readonly Task[] = [
  [
    'a claim',
    `${apply({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec: claimSpec })}
${apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'client' }, spec: podSpec })}
kubectl wait pod client --for=condition=Ready --timeout=2m; kubectl get pvc`,
    /Bound/,
  ],
  [
    'a NetworkPolicy',
    `dial() { kubectl exec client -- timeout 3 bash -c ': </dev/tcp/web/8080'; }; is_denied() { ! dial; }
dial; ${denyAll}; await is_denied; kubectl delete networkpolicy deny`,
    /deleted/,
  ],
  ['top', 'await kubectl top nodes', /cp +\d+m/],
]

for (const [title, lines, expected, keys] of [...tasks, ...(isOneHost ? [] : addonTasks)])
  test(`task: ${title}`, async () => expect(await type(lines, keys)).toMatch(expected))

test('the addresses that up prints open in Chromium, and forward follows a new Service', async () => {
  expect(hints).toContain('--background')
  await type(`andamio forward --background
kubectl create ingress shop --rule='shop.lab.test/*=web:8080'; kubectl create service nodeport late --tcp=8080 --node-port=31234
kubectl set selector service late app=web; await curl -sf http://127.0.0.1:31234/ping`)
  const urls = new Set(hints.match(/https?:\/\/[\w.:-]+/g))
  expect(urls.size).toBeGreaterThan(0)
  const offline = "--no-proxy-server --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE *.localhost'"
  for (const url of urls)
    expect(
      await type(
        `chromium --headless --no-sandbox ${offline} --dump-dom ${url}${isOneHost ? '/ping' : ''} 2>/dev/null`,
      ),
    ).toMatch(isOneHost ? />OK</ : /notebook/i)
})

test('status works in a context without rights, and so does the command that it prints', async () => {
  await type(`kubectl create service clusterip lonely --tcp=80; ${denyAll}; kubectl config use-context myuser`)
  const causes = causesIn(await lab.succeed('status'))
  expect(causes.some(({ part }) => part === 'NetworkPolicy dev/deny')).toBe(isOneHost)
  expect(await runScript(lab.within, causes.find(({ part }) => part === 'Service dev/lonely')?.next ?? '')).toContain(
    'app=web',
  )
  await type('andamio kubeconfig --reset; kubectl -n dev delete service/lonely networkpolicy/deny')
})

test('status names a data folder that is not writable', async () => {
  const folder = `/mnt/nfs-share/${isOneHost ? 'FileManagerDir' : 'volumes'}`
  await lab.on('cp', `chmod 555 ${folder}`)
  const status = await lab.run('status')
  await lab.succeed('up')
  expect([status.exit, causesIn(status)[0]?.part]).toEqual([70, `The folder ${folder} on cp`])
})

test('the drill scheduler is solved with an editor', async () => {
  await lab.succeed('drill', 'scheduler', '--yes')
  await type('on_node sudo vim /etc/kubernetes/manifests/kube-scheduler.yaml', vim('%s/kubeconfg/kubeconfig/'))
  await expect.poll(async () => (await lab.run('drill', 'judge')).exit, { timeout: 120_000 }).toBe(0)
})

test('stop ends the background forward, and up brings it back', async () => {
  const request = 'curl -sf http://127.0.0.1:31234/ping'
  await lab.succeed('stop')
  expect(await type(`${request} || echo "status $?"`)).toBe('status 7')
  await lab.succeed('up')
  expect(await type(`await ${request}`)).toBe('OK')
})

// Last, because `up` does not manage etcd's data in another folder.
test('a snapshot of etcd is restored with an editor', async () => {
  await type(
    `kubectl create cm before; on_node ${etcdctl} snapshot save etcd.db; kubectl delete cm before
on_node sudo etcdutl snapshot restore etcd.db --data-dir /var/lib/etcd-restored --bump-revision 1000000000 --mark-compacted`,
  )
  await type('on_node sudo vim /etc/kubernetes/manifests/etcd.yaml', vim('%s,path: /var/lib/etcd$,&-restored,'))
  expect(await type('await on_node kubectl get cm before --request-timeout 5s')).toMatch(/^before /m)
})
