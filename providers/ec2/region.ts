import { homedir } from 'node:os'
import { join } from 'node:path'
import { peekText } from '../../engine/state/text-file.ts'

const readLines = (file: string): readonly string[] => peekText(file).split('\n')

/** The region that the AWS CLI would use. Without one, the SDK's own lookup would ask the metadata service. */
export function findOwnRegion(): { readonly region: string; readonly source: string } | undefined {
  for (const source of ['AWS_REGION', 'AWS_DEFAULT_REGION']) {
    const region = process.env[source]
    if (region) return { region, source }
  }
  const profile = process.env.AWS_PROFILE || 'default'
  let section: string | undefined
  for (const line of readLines(process.env.AWS_CONFIG_FILE || join(homedir(), '.aws', 'config'))) {
    section = /^\s*\[(?:profile\s+)?(.+?)\s*\]/.exec(line)?.[1] ?? section
    const region = /^\s*region\s*=\s*([\w-]+)/.exec(line)?.[1]
    if (region && section === profile) return { region, source: `The AWS profile ${profile}` }
  }
  return undefined
}

/** `inventory/ec2.yaml:9`: the line that sets the lab's region. */
export function locateRegion(file: string | undefined): string {
  if (file === undefined) return 'the inventory'
  const index = readLines(file).findIndex(line => /^(\s+|ec2:[^#]*[{,]\s*)region:/.test(line))
  return index < 0 ? file : `${file}:${index + 1}`
}
