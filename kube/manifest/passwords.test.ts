import { expect, test } from 'vitest'
import { secretsInCommand } from './passwords.ts'

test.each([
  [['redis-server', '--requirepass', 'a b', '--port', '6379'], ['a b']],
  [
    ['app', '--api-key=abc', '-Dspring.datasource.password=def'],
    ['abc', 'def'],
  ],
  [
    ['sh', '-c', 'TOKEN=abc app --password "d e"; mysql -uroot -pfgh'],
    ['abc', 'd e', 'fgh'],
  ],
  [['redis-cli', '-h', 'db', '-a', 'abc', 'ping'], ['abc']],
  [
    ['curl', '-u', 'ana:abc', '-H', 'Authorization: Bearer def'],
    ['def', 'abc'],
  ],
  [['app', '--db=postgres://ana:abc@db'], ['abc']],
  [['etcd', '--key-file=/pki/a', '--client-key=/pki/a.key', '--no-password', '--quiet', '--use-token=true'], []],
  [['redis-server', '--requirepass', '$(PASSWORD)'], []],
  [['sh', '-c', 'mkdir -p /data; ls -a /data'], []],
])('the command %j has the secrets %j', (words, secrets) => {
  expect(secretsInCommand(words)).toEqual(secrets)
})
