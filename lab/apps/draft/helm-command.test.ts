import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { needs } from '../../../engine/testing/needs.ts'
import { writeProject } from '../testing/project.ts'
import { readHelmCommand } from './helm-command.ts'

const files = {
  'chart/Chart.yaml': 'apiVersion: v2\nname: shop\nversion: 0.1.0',
  'chart/templates/all.yaml': 'values: {{ toJson .Values }}',
  'chart/values.yaml': '',
  'chart/dev.yaml': '',
  'env/my values.yaml': '',
}

function read(line: string, root = writeProject(files)) {
  const { fields, leftOut } = readHelmCommand(line, root, [join(root, 'chart')]).install
  return JSON.parse(JSON.stringify({ ...fields, ...(leftOut.length > 0 && { leftOut }) }).replaceAll(`${root}/`, ''))
}

test.each<[string, object]>([
  [
    'helm -n store install shop ./chart -f "env/my values.yaml"',
    { release: 'shop', namespace: 'store', valuesFiles: ['env/my values.yaml'] },
  ],
  ['$ sudo microk8s helm3 install <release name> chart/ --create-namespace', {}],
  [
    'cd chart && helm upgrade -v 3 --install --timeout 5m shop . \\\n  --namespace=default -f values.yaml,dev.yaml',
    { release: 'shop', valuesFiles: ['chart/dev.yaml'] },
  ],
  ['helm install --name shop shop-0.1.0.tgz', { release: 'shop' }],
  [
    'helm install "$NAME" "$ROOT/chart" -f $ROOT/chart/dev.yaml -n $NS | tee log',
    { valuesFiles: ['chart/dev.yaml'], leftOut: ['`release`', '`namespace`'] },
  ],
  [
    'helm install shop chart -n=store -f=chart/dev.yaml',
    { release: 'shop', namespace: 'store', valuesFiles: ['chart/dev.yaml'] },
  ],
  [
    `helm install -g chart --set-json 'auth={"password":1234}' --set env[0].name=DB_PASSWORD,env[0].value=x,env[1].name=MODE,env[1].value=y`,
    { values: { env: [{ name: 'MODE', value: 'y' }] }, leftOut: ['--set auth.password', '--set env[0]'] },
  ],
  [
    'helm install -g chart --set db.password=hunter2,db.existingSecret=login,tag=$(date) --set-file a=b --set url=pg://a:b@db',
    {
      values: { db: { existingSecret: 'login' } },
      leftOut: ['--set tag', '--set-file a', '--set db.password', '--set url'],
    },
  ],
])('reads %j', (line, expected) => {
  expect(read(line)).toEqual(expected)
})

test.each([
  ['kubectl apply -f chart', 'no `helm install` command'],
  ['helm install', 'no `helm install` command'],
  ['helm install db bitnami/mysql', 'bitnami/mysql is not the folder of the chart'],
  ['helm install shop chart -f gone.yaml', 'no values file gone.yaml'],
  ['helm install shop chart --set a', 'not KEY=VALUE'],
  ['helm install shop chart --set-json a={', 'not JSON'],
])('refuses %j', (line, message) => {
  expect(() => read(line)).toThrow(message)
})

test.runIf(needs('helm'))('gives the values that Helm gives', () => {
  const flags =
    String.raw`--set a.b=1,a.c=true,d=1.5,e=007,f= --set 'hosts[1].name=x\,y,hosts[0].port=80' --set-string g=1
    --set 'notes.k8s\.io/x=a=b' --set 'list={1,two}' --set-json 'h={"i":[1,2]}' --set-literal 'j=k,l\m' --set a.b=2`.replace(
      '\n',
      '',
    )
  const root = writeProject(files)
  const output = execFileSync('sh', ['-c', `helm template shop chart ${flags}`], { cwd: root, encoding: 'utf8' })
  expect(read(`helm install shop chart ${flags}`, root).values).toEqual(JSON.parse(output.split('values: ')[1] ?? ''))
})
