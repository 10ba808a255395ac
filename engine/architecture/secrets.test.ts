import { expect, it } from 'vitest'
import { findBypasses } from './sources.ts'

it('has one list of the names and contents of secret files', () => {
  const pattern = /\\\.\(?(env|npmrc|netrc|pem|p12|tfstate)\b(?!\|httpHeaders)|id_\(?rsa\|/
  expect(findBypasses(pattern, { 'engine/archive/secret-files.ts': 'the rule' })).toEqual([])
})

it('has one list of the names of secret values', () => {
  const pattern = /[|(/](pass|passw|password|pwd)\||\|(passw|pwd)[|)]/
  const allowed = {
    'kube/manifest/passwords.ts': 'the rule for variables and options',
    'engine/archive/secret-files.ts': 'the rule for files',
    'engine/shell/redact.ts': 'the rule for URLs',
    'lab/apps/read/secrets-and-configmaps.ts': 'lists values that are ordinary words, and no names',
    'lab/commands/import-ansible/login.ts': "names Ansible's own variables for logins",
    'lab/commands/import-ansible/variables.ts': 'is stricter: a doubtful variable is not imported',
  }
  expect(findBypasses(pattern, allowed)).toEqual([])
})
