import { expect, test } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { write } from '../../engine/testing/files.ts'
import { useStateHome } from '../../engine/testing/scratch.ts'
import { currentVersions } from '../../kube/lab-versions.ts'
import { desiredVersion } from '../../kube/source.ts'
import { partsFile } from '../../mirror/lab-parts.ts'
import { writeLabRecord } from '../identity/record.ts'
import { recordedView } from './recorded-view.ts'

useStateHome()

const lab = { ...labOf(['cp'], {}), provider: 'ec2' } as const
const versionIn = (region: string): string => desiredVersion(recordedView({ ...lab, settings: { region } }))

function writeLab(key: string, region: string, kubernetes: string): void {
  const versions = { ...currentVersions, kubernetes }
  const record = { versions, createdWith: versions, images: {}, officialImages: {}, source: 'upstream', parts: {} }
  write(partsFile(stateFolder(key)), JSON.stringify(record))
  writeLabRecord(stateFolder(key), { provider: 'ec2', region })
}

test('each lab of one name has its own version, and a new one has the default', () => {
  writeLab(lab.name, 'eu-west-1', '1.36.8')
  writeLab(`${lab.name}.ec2`, 'us-east-1', '1.37.4')
  expect(['eu-west-1', 'us-east-1', 'sa-east-1'].map(versionIn)).toEqual([
    '1.36.8',
    '1.37.4',
    currentVersions.kubernetes,
  ])
})

test('a damaged record is left for the run to report', () => {
  writeLab(lab.name, 'eu-west-1', '1.36.8')
  write(partsFile(stateFolder(lab.name)), '{')
  expect(versionIn('eu-west-1')).toBe(currentVersions.kubernetes)
})
