/**
 * Public projects of students and tutorials, each with the entry that its author means. The labels are model-labelled:
 * all but `findings` from the project's README and files, before `init` first ran on it.
 */
import { execFileSync } from 'node:child_process'
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'

export interface PublicProject {
  /** At github.com. */
  readonly repository: string
  readonly commit: string
  /** Of a repository with several projects. */
  readonly folder?: string
  /** By a part of the question: a part of the option, or a line to paste. Any other question gets its default. */
  readonly answers?: Readonly<Record<string, string>>
  /** An entry is right if it gives the objects of one of these. Their manifests may be patterns. */
  readonly entries?: readonly AppEntry[]
  /** For a Compose file, in place of `entries`. */
  readonly workloads?: readonly string[]
  /** The project's Dockerfiles that are built, each in its own folder. */
  readonly builds: readonly string[]
  /** A part of each warning of `init` or the plan that is true. All others count as false. */
  readonly findings?: readonly string[]
}

export const publicProjects: readonly PublicProject[] = [
  {
    repository: 'disposableraft/fibanachos',
    commit: '8cd25a0c4ec214089592e0d9ca929b69963d0548',
    entries: [{ manifests: ['kubernetes'] }],
    builds: ['dockerfile'],
  },
  {
    repository: 'jansoltys9/aspecta-k8s-assignment',
    commit: '970bdacf7aae1c7a2c149f45f43b8b2325d42448',
    answers: {
      'chart ./helm/aspecta':
        'helm upgrade --install aspecta "$ROOT/helm/aspecta" -n aspecta-app --set observability.enabled=false --set backend.auth.existingSecretName=aspecta-backend-auth-review --wait --timeout 5m',
    },
    entries: [
      {
        chart: 'helm/aspecta',
        release: 'aspecta',
        namespace: 'aspecta-app',
        values: {
          observability: { enabled: false },
          backend: { auth: { existingSecretName: 'aspecta-backend-auth-review' } },
        },
      },
    ],
    builds: ['app/backend/Dockerfile', 'app/frontend/Dockerfile'],
    findings: ['refers to Secret aspecta-app/aspecta-backend-auth-review'],
  },
  {
    repository: 'Auth3nticAI/cse644-k8s-assignment',
    commit: '64f8647208e9a25ac5cab8b037321e09a634f8eb',
    entries: [{ manifests: ['k8s/*.yaml'] }],
    builds: ['apps/haproxy/Dockerfile', 'apps/nginx-web/Dockerfile', 'apps/python-web/Dockerfile'],
  },
  {
    repository: 'Bal-tzar/k8s-assignment',
    commit: '24ff78531e917c443441313e5472feefffc4847a',
    answers: { Application: 'leave' },
    entries: [{ manifests: ['k8s'], omit: ['Application'] }],
    builds: ['Dockerfile'],
  },
  {
    repository: 'rahulbansod519/devops-labs',
    commit: '5fa122911e6f57bcfc1128f5ff793765f3cd5df4',
    folder: 'python-service',
    entries: [{ manifests: ['k8s'] }],
    builds: ['app/Dockerfile'],
  },
  {
    repository: 'utkarsh01saxena/kubernetes-flask-mongodb',
    commit: '51d78b1a77a0ef85eec426ed80754dba69939365',
    entries: [{ manifests: ['k8s/0*.yaml'] }, { manifests: ['k8s/complete-deployment.yaml'] }],
    builds: ['flask-mongodb-app/Dockerfile'],
    findings: ['refer to Secret flask-mongo-app/mongodb-secret'],
  },
  {
    repository: 'luciancibu/kubernetes-flask-nginx-mariadb',
    commit: 'c7846c6b7d9f498895a1c0a4eee1aa706d496744',
    answers: { 'chart ./helm-chart': 'helm upgrade --install flask-nginx-mariadb ./helm-chart' },
    entries: [{ chart: 'helm-chart', release: 'flask-nginx-mariadb' }, { manifests: ['kubedefs'] }],
    builds: ['app/flask/Dockerfile', 'app/nginx/Dockerfile'],
  },
  {
    repository: 'lukaross368/minikube-helm-demo',
    commit: 'f3f7eecc49c78bbfc61279cdc9b97e6917aa5dc6',
    answers: { 'chart ./helm_chart': 'helm install <release_name> helm_app-0.1.0.tgz' },
    entries: [{ chart: 'helm_chart' }],
    builds: ['application_code/backend/Dockerfile', 'application_code/frontend/Dockerfile'],
    findings: [
      '-backend-secrets, which',
      '-frontend-configmap, which',
      'default/frontend-service',
      'default/backend-service',
    ],
  },
  {
    repository: 'joe01001010/k8s-helm-demo',
    commit: '04c56a7d2845d0694436d8ec3e3cb8c293fd5e67',
    // Labelled afterwards: the README has no Helm command, and the chart works only in this namespace.
    entries: [{ chart: 'chart/vacation-gallery', namespace: 'vacation-gallery' }],
    builds: ['backend/Dockerfile', 'frontend/Dockerfile'],
  },
  {
    repository: 'nandak522/hello-universe-go-app',
    commit: 'ea725f4d4f6616efe6a2fa79891c76867895e1fb',
    answers: {
      'chart ./charts/hello-universe':
        'helm upgrade -v 3 --namespace hello-universe --install --atomic --timeout 60s --values values-default.yaml hello-universe .',
    },
    entries: [
      {
        chart: 'charts/hello-universe',
        release: 'hello-universe',
        namespace: 'hello-universe',
        valuesFiles: ['charts/hello-universe/values-default.yaml'],
      },
    ],
    builds: ['Dockerfile'],
  },
  {
    repository: 'iam-veeramalla/go-web-app-devops',
    commit: 'b17ef0d110626d6cc5b8a5c2c521b683fe1f4265',
    entries: [{ chart: 'helm/go-web-app-chart' }, { manifests: ['k8s/manifests'] }],
    builds: ['Dockerfile'],
  },
  {
    repository: 'jion/k8s-helm-demo',
    commit: '6ee6d5125488160034ddb5e73807ac29dfacf244',
    entries: [{ manifests: ['deployment'] }],
    builds: ['Dockerfile'],
  },
  {
    repository: 'AshutoshNirkhe/helm-helloworld',
    commit: '0480b3254e1404e4b1ea2e02bf591a70241806da',
    // No cluster of today accepts its Ingress.
    answers: {
      'chart ./helm-chart': 'helm install --name helloworld . --namespace hello --set hello.ingress.enabled=false',
    },
    entries: [
      {
        chart: 'helm-chart/helloworld',
        release: 'helloworld',
        namespace: 'hello',
        values: { hello: { ingress: { enabled: false } } },
      },
    ],
    builds: ['helloworld-nodejs-app/Dockerfile'],
  },
  {
    repository: 'kajose01/shopfast-k8s-assignment',
    commit: '200470f2022e263343f817dd5b2853b2f854b12d',
    entries: [{ manifests: ['k8s'] }],
    builds: ['backend/Dockerfile', 'frontend/Dockerfile', 'payment/Dockerfile'],
  },
  {
    repository: 'Evertras/kustomize-demo',
    commit: '2f6e56e08ea78e71537c76376ac7bdb63a3aac30',
    entries: [{ manifests: ['deploy/development'] }],
    builds: [],
  },
  {
    repository: 'mbigras/kustomize-demo',
    commit: 'e2d279532499095c95b37a5a6cf0b09c1c51f007',
    entries: [{ manifests: ['overlays/env1'] }],
    builds: ['app/Dockerfile'],
  },
  {
    repository: 'adavarski/k3d-skaffold-kustomize-demo',
    commit: 'f8d61f58d36c90cfc935b70971362d2c2447e3aa',
    entries: [{ manifests: ['k8s-kustomize/overlays/local-dev'] }],
    builds: ['Dockerfile'],
  },
  {
    repository: 'ravijaat2917/Sylvr-Docker-Compose-Assignment',
    commit: '16ca58365acba6ad7ec20cd9a6cc48b6c94520c4',
    workloads: ['Deployment/backend', 'Deployment/database', 'Deployment/frontend'],
    builds: ['Backend/Dockerfile', 'frontend/Dockerfile'],
  },
  {
    repository: 'gaelgthomas/client-server-docker-compose-example',
    commit: 'c8ca57791bf17f3fa2b3e3e57c0350948736d98e',
    answers: { 'service client': 'leave' },
    workloads: ['Deployment/server'],
    builds: ['server/Dockerfile'],
  },
  {
    repository: 'skwich/client-server-docker-compose',
    commit: '59f90cc4f27c5bf6f01d51c24c04919f613a9b47',
    answers: { 'service client': 'job' },
    workloads: ['Deployment/server', 'Job/client'],
    builds: ['client/Dockerfile', 'server/Dockerfile'],
  },
]

/** Writes the project's commit into a folder of its name below `parent`. `clones` has a Git clone at OWNER/NAME. */
export function checkOut(
  { repository, commit, folder: part = '' }: PublicProject,
  clones: string,
  parent: string,
): string {
  const folder = join(parent, basename(part || repository))
  mkdirSync(folder, { recursive: true })
  const input = execFileSync('git', ['-C', join(clones, repository), 'archive', `${commit}:${part}`], {
    maxBuffer: 2 ** 30,
  })
  execFileSync('tar', ['-x', '-C', folder], { input })
  return folder
}

/** The keys that the project's author presses at a question. */
export const answerAs =
  ({ answers = {} }: PublicProject) =>
  (question: string): string => {
    const [, answer] = Object.entries(answers).find(([part]) => question.includes(part)) ?? []
    if (answer === undefined || answer.startsWith('helm ')) return `${answer ?? ''}\r`
    return `${new RegExp(`^ +(\\d+)\\) .*${RegExp.escape(answer)}`, 'm').exec(question)?.[1] ?? ''}\r`
  }

/** Replaces a project's base images by those that the mirror makes. */
export function useMirrorBases(folder: string): void {
  for (const file of globSync(join(folder, '**/Dockerfile'))) {
    const text = readFileSync(file, 'utf8').replace(/FROM node:\S+/, 'FROM node:26-trixie-slim')
    writeFileSync(file, text.replace(/FROM python:\S+/, 'FROM python:3.13-slim'))
  }
}
