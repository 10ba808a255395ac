import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { loadRoster } from './roster.ts'

const load = (content: string | Buffer) => loadRoster(join(writeFolder({ 'roster.csv': content }), 'roster.csv'))

test.each([
  'Nombre,Apellido 1,Apellido 2,Correo,Nombre de tarea 1\nAna,Ejemplo,Prueba,ana@example.org,Tienda',
  'Nombre,Apellido1,Apellido2,Correo\nAna,Ejemplo,Prueba,ana@example.org',
  'Nom,Cognoms,Adreça electrònica\nAna,Ejemplo Prueba,ana@example.org',
])('a student has all surnames: %j', async text => {
  expect((await load(text)).rows).toMatchObject([{ student: { label: 'Ana Ejemplo Prueba (ana@example.org)' } }])
})

test('UTF-16 without a byte order mark is named as the cause', async () => {
  const failure = { cause: expect.stringContaining('UTF-16') }
  await expect(load(Buffer.from('Name\nAna', 'utf16le'))).rejects.toMatchObject({ failure })
})
