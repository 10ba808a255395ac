import { describe, expect, it } from 'vitest'
import { isSecretFile } from './secret-files.ts'

const secret = (values: string): string => `apiVersion: v1\nkind: Secret\nmetadata: { name: db }\n${values}\n`

describe('isSecretFile', () => {
  it.each([
    ['/k8s/secret.yaml', secret('stringData: { password: abc }')],
    ['/k8s/all.yml', `kind: Service\n---\n${secret('data:\n  pin: 1234')}`],
    ['/dump.json', '{"kind":"List","items":[{"kind":"Secret","data":{"a":"YQ=="}}]}'],
    ['/k8s/secret.yaml.bak', secret('stringData: { password: abc }')],
    ['/k8s/kustomization.yaml', 'secretGenerator:\n- name: db\n  literals: [PW=abc]\n'],
    ['/config.json', '{ "auths": { "docker.io": { "auth": "VVNFUjpUT0tFTg==" } } }'],
    ['/ana_accessKeys.csv', `Access key ID,Secret access key\nAKIA${'A'.repeat(16)},${'b'.repeat(40)}\n`],
    ['/.kube/config', `users:\n- name: a\n  user:\n    token: ${'a'.repeat(30)}\n`],
    ['/.ENV', 'A=b'],
    ['/.vault_pass', 'abc'],
    ['/keystore.jks', 'abc'],
    ['/.npmrc', '//registry.example/:_authToken=abc\n'],
    ['/web/.npmrc', 'registry=https://ana:abc@registry.example/\n'],
    ['/.yarnrc.yml', 'npmAuthToken: "abc"\n'],
    ['/.pypirc', '[pypi]\npassword = abc\n'],
    ['/.envrc', 'export DB_PASSWORD=abc\n'],
    ['/infra/terraform.tfstate', '{}'],
    ['/infra/terraform.tfstate.backup', '{}'],
    ['/infra/prod.tfvars', 'db_password = "abc"\n'],
    ['/root/.cargo/credentials.toml', '[registry]\ntoken = "abc"\n'],
    ['/root/.m2/settings.xml', '<server><password>abc</password></server>'],
  ])('finds %s, also as Windows saves it', (path, text) => {
    const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`
    for (const content of [Buffer.from(text), Buffer.from(windows), Buffer.from(windows, 'utf16le')])
      expect(isSecretFile(path, content)).toBe(true)
  })

  it.each([
    ['/k8s/secret.example.yaml', secret('stringData: { password: abc }')],
    ['/k8s/token.yaml', secret('type: service-account-token')],
    ['/k8s/envsubst.yaml', secret('stringData:\n  a: $PASSWORD\n  b: <your password>\n  c: ""')],
    ['/k8s/sops.yaml', secret('data:\n  a: ENC[AES256_GCM,data:abc]')],
    ['/k8s/sealed.yaml', 'kind: SealedSecret\nspec: { template: { kind: Secret } }\ndata: { a: b }\n'],
    ['/chart/templates/secret.yaml', secret('data:\n  a: {{ .Values.a | b64enc }}\n  b: "{{ .Values.b }}"')],
    ['/k8s/kustomization.yaml', 'secretGenerator:\n- envs: [a]\nconfigMapGenerator:\n- literals: [A=b]\n'],
    ['/truststore.jks', 'abc'],
    ['/README.md', secret('stringData: { password: abc }')],
    ['/.npmrc', 'legacy-peer-deps=true\nalways-auth=true\n# _authToken=abc\n'],
    ['/.npmrc', `//registry.example/:_authToken=\${NPM_TOKEN}\n`],
    ['/.pypirc', '[pypi]\nusername = __token__\npassword =\n[other]\n'],
    ['/.envrc', 'use flake\nexport PORT=80\nexport TOKEN=$(pass show token)\n'],
    ['/infra/prod.tfvars', 'region = "eu-west-1"\n'],
    ['/node_modules/a/.npmrc', '_authToken=abc\n'],
    ['/root/.cargo/registry/src/a/test.key', 'abc'],
  ])('passes %s: %j', (path, text) => {
    expect(isSecretFile(path, Buffer.from(text))).toBe(false)
  })

  it('judges a large file by its name', () => {
    expect(['/terraform.tfstate', '/talk.key'].map(path => isSecretFile(path, undefined))).toEqual([true, false])
  })
})
