/** Exercises across the domains of the CNCF's CKA and CKAD curricula, for the default lab. */
import { images } from '../../../kube/versions.ts'

export interface Exercise {
  readonly title: string
  /** A shell script that ends once its effect can be seen. `k` is kubectl, and `create` takes an object as YAML. */
  readonly script: string
  /** Where it runs; default: cp. */
  readonly host?: string
  /** The student's objects, as arguments of `kubectl get`. They must stay, and the test deletes them afterwards. */
  readonly creates?: string
  readonly undo?: string
}

export const prelude = `k() { kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }
create() { echo "$1" | k create -f -; }
await() { until "$@" >/dev/null 2>&1; do sleep 1; done; }
shows() { pattern=$1; shift; k get "$@" | grep -qE "$pattern"; }`

const { pause } = images
const missing = 'registry.lab.internal/missing:1'
const container = `{name: main, image: ${pause}}`
const template = (app: string) =>
  `selector: {matchLabels: {app: ${app}}}, template: {metadata: {labels: {app: ${app}}}, spec: {containers: [${container}]}}`

/** After these, all that the inventory declares still works. */
export const harmless: readonly Exercise[] = [
  {
    title: 'deploy and expose an app, then roll out an image that does not exist',
    script: `k create deployment web --image ${pause}; k expose deployment web --port 80 --type NodePort
k set image deployment/web '*=${missing}'; await shows 'ErrImage|BackOff' pods -l app=web`,
    creates: 'deployment/web service/web',
  },
  {
    title: 'run a Job that fails, and schedule a CronJob',
    script: `k create job once --image ${pause} -- /missing; k create cronjob yearly --image ${pause} --schedule @yearly
await shows Error pods -l job-name=once`,
    creates: 'job/once cronjob/yearly',
  },
  {
    title: 'write an init container that never ends, and a readiness probe that fails',
    script: `create '{apiVersion: v1, kind: Pod, metadata: {name: init}, spec: {initContainers: [{name: first, image: ${pause}}], containers: [${container}]}}'
create '{apiVersion: v1, kind: Pod, metadata: {name: probed}, spec: {containers: [{name: main, image: ${pause}, readinessProbe: {tcpSocket: {port: 1}}}]}}'
await shows Running pod probed`,
    creates: 'pod/init pod/probed',
  },
  {
    title: "copy one of the lab's Secrets",
    script: `k get secret file-manager-broker -o yaml | sed 's/^  name: .*/  name: copy/' | k create -f -`,
    creates: 'secret/copy',
  },
  {
    title: "make a canary from a copy of the lab's Deployment, with a wrong image",
    script: `k get deployment broker-deployment -o yaml | sed 's/^  name: .*/  name: canary/; s|image: .*|image: ${missing}|' | k create -f -
await shows 'canary.*(ErrImage|BackOff)' pods`,
    creates: 'deployment/canary',
  },
  {
    title: 'grant a ServiceAccount a role',
    script: `k create serviceaccount reader; k create clusterrole reader --verb get,list --resource pods
k create rolebinding reader --clusterrole reader --serviceaccount default:reader`,
    creates: 'serviceaccount/reader clusterrole/reader rolebinding/reader',
  },
  {
    title: 'define a CRD, and create a resource of it',
    script: `create '{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: notes.course.test}, spec: {group: course.test, scope: Namespaced,
  names: {plural: notes, kind: Note}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}'
await create '{apiVersion: course.test/v1, kind: Note, metadata: {name: first}}'`,
    creates: 'note/first crd/notes.course.test',
  },
  {
    title: 'add a default StorageClass, a volume, and a claim that is too large for it',
    script: `create '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
  metadata: {name: slow, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}'
create '{apiVersion: v1, kind: PersistentVolume, metadata: {name: small}, spec: {storageClassName: slow, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /mnt}}}'
create '{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: large}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}}'`,
    creates: 'pvc/large pv/small storageclass/slow',
  },
  {
    title: 'run a StatefulSet with a headless Service, and a DaemonSet, in kube-system',
    script: `create '{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, namespace: kube-system}, spec: {serviceName: db, ${template('db')}}}'
create '{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: logs, namespace: kube-system}, spec: {${template('logs')}}}'
k -n kube-system create service clusterip db --clusterip None`,
    creates: '-n kube-system statefulset/db daemonset/logs service/db',
  },
  {
    title: 'add a static pod to the control plane',
    script: `k run static --image ${pause} --dry-run=client -o yaml >/etc/kubernetes/manifests/static.yaml; await shows Running pod static-cp`,
    undo: 'rm /etc/kubernetes/manifests/static.yaml',
  },
  {
    title: 'limit a namespace with a LimitRange and a quota',
    script: `create '{apiVersion: v1, kind: LimitRange, metadata: {name: tight}, spec: {limits: [{type: Container, max: {memory: 32Mi}}]}}'
k create quota tight --hard requests.cpu=10m,services=1,secrets=1`,
    creates: 'limitrange/tight quota/tight',
  },
  {
    title: 'write a NetworkPolicy, an Ingress and a LoadBalancer that no controller serves',
    script: `create '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}'
k create ingress web --rule 'web.test/=nowhere:80'; k expose deployment broker-deployment --name public --type LoadBalancer`,
    creates: 'networkpolicy/deny ingress/web service/public',
  },
  {
    title: 'autoscale the servers, with a metrics API that has no server',
    script: `create '{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1beta1.metrics.k8s.io}, spec: {group: metrics.k8s.io, version: v1beta1,
  groupPriorityMinimum: 100, versionPriority: 100, insecureSkipTLSVerify: true, service: {namespace: kube-system, name: metrics-server}}}'
k autoscale deployment server-deployment --min 1 --max 5; await shows False apiservice v1beta1.metrics.k8s.io`,
    creates: 'hpa/server-deployment apiservice/v1beta1.metrics.k8s.io',
  },
  {
    title: 'delete a namespace that a finalizer holds',
    script: `k create namespace held; create '{apiVersion: v1, kind: ConfigMap, metadata: {name: held, namespace: held, finalizers: [course.test/hold]}}'
k delete namespace held --wait=false`,
    undo: `k -n held patch configmap held --type merge -p '{"metadata":{"finalizers":null}}'`,
  },
  {
    title: "debug the lab's broker with an ephemeral container that fails",
    script: `k debug "$(k get pods -l app=broker -o name)" --image ${missing}; await shows 'ErrImage|BackOff' pods -l app=broker -o yaml`,
  },
  {
    title: "set a variable in the lab's Deployment, and scale it down",
    script: `k -n probe scale deployment probe --replicas 1; k -n probe set env deployment/probe COURSE=yes; k -n probe rollout status deployment/probe`,
  },
  {
    title: 'label a node, and ask for a priority and a node that do not fit',
    script: `k label node worker1 disk=ssd; k create priorityclass high --value 1000 --global-default
create '{apiVersion: v1, kind: Pod, metadata: {name: picky}, spec: {nodeSelector: {disk: nvme}, containers: [${container}]}}'`,
    creates: 'pod/picky priorityclass/high',
    undo: 'shows worker1 nodes -l disk=ssd; k label node worker1 disk-',
  },
  {
    title: "renew the administrator's certificate, and create a join token",
    script: 'kubeadm certs renew admin.conf; kubeadm token create course.0123456789abcdef',
    creates: '-n kube-system secret/bootstrap-token-course',
  },
]

/** These break something that the inventory declares, or leave no place for a new pod, as the drill `cordon` does. */
export const harmful: readonly Exercise[] = [
  {
    title: 'scale the broker to 0',
    script: 'k scale deployment broker-deployment --replicas 0; k wait pods -l app=broker --for delete --timeout 90s',
  },
  {
    title: "switch a Service's selector, as for blue and green",
    script: 'k set selector service server-service version=green',
  },
  {
    title: 'give the broker an image that does not exist',
    script: `k set image deployment/broker-deployment '*=${missing}'; await shows 'ErrImage|BackOff' pods -l app=broker`,
  },
  {
    title: 'give the broker a nodeSelector that no node has',
    script: `k patch deployment broker-deployment -p '{"spec":{"template":{"spec":{"nodeSelector":{"disk":"nvme"}}}}}'
await shows Unschedulable pods -l app=broker -o yaml`,
  },
  { title: 'clean up with delete all --all', script: 'k delete all --all' },
  { title: 'delete a namespace of the lab, with its claim', script: 'k delete namespace probe' },
  { title: 'stop and disable a kubelet', host: 'worker2', script: 'systemctl disable --now kubelet' },
  {
    title: "move the scheduler's manifest away",
    script: `mv /etc/kubernetes/manifests/kube-scheduler.yaml /tmp; await sh -c '! pidof kube-scheduler'`,
  },
  { title: "delete kube-proxy's DaemonSet", script: 'k -n kube-system delete daemonset kube-proxy' },
  { title: "delete a worker's Node", script: 'k delete node worker3' },
  {
    title: 'cordon every worker',
    script: 'k cordon worker1 worker2 worker3',
    undo: 'k uncordon worker1 worker2 worker3',
  },
  {
    title: 'drain every worker',
    script: 'k drain worker1 worker2 worker3 --ignore-daemonsets --delete-emptydir-data --disable-eviction',
    undo: 'k uncordon worker1 worker2 worker3',
  },
]
