import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parse } from 'csv-parse/sync'
import { zipSync } from 'fflate'
import { describe, expect, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { type CollectOptions, collectResults } from './collect.ts'
import { parseScale } from './gradebook.ts'
import type { Mark } from './marks.ts'
import { createResult } from './result.ts'
import { loadRoster } from './roster.ts'
import { loadRubric, parseRubric, type Rubric } from './rubric.ts'

type Files = Readonly<Record<string, string | Uint8Array>>

const text = 'name: shop\nchecks:\n- { id: web, points: 1.5, get: deploy/web, hint: Create it. }'
const shop = parseRubric('shop.yaml', text)

async function resultOf(student: string, outcome: Mark['outcome'] = 'passed', rubric: Rubric = shop): Promise<string> {
  const marks = rubric.checks.map(({ id, points }) => ({ id, points, outcome, saw: '' }))
  return JSON.stringify(await createResult(rubric, { target: 'lab', marks }, student))
}

const [ana, bo] = [await resultOf('Ana Muñoz'), await resultOf('Bo Li', 'failed')]

const zip = (files: Files): Uint8Array =>
  zipSync(Object.fromEntries(Object.entries(files).map(([name, content]) => [name, Buffer.from(content)])))

function write(files: Files): string {
  const folder = writeFolder()
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), content)
  }
  return folder
}

/** `lines` has `STUDENT | POINTS | NOTE` of each row, where the student is the first cell. */
async function collect(files: Files, options: CollectOptions & { rubric?: Rubric } = { rubric: shop }) {
  const collection = await collectResults(write(files), options.rubric, options)
  const [head = [], ...rows] = parse(collection.csv, { bom: true, delimiter: options.roster?.delimiter ?? ',' })
  const columns = [0, head.indexOf('self-reported points'), head.indexOf('note')]
  return { ...collection, lines: rows.map(row => columns.map(at => row[at]).join(' | ')) }
}

const none = 'there is no JSON result file'

test("the teacher's README and an earlier CSV are no submissions", async () => {
  const { lines } = await collect({ 'ana.json': ana, 'README.md': '', 'grades.csv': '' })
  expect(lines).toEqual((await collect({ 'ana.json': ana })).lines)
})

// The names are those of Moodle's "Download all submissions" and of Canvas's "Download Submissions".
describe('every submission has a row', () => {
  test.each<[string, Files]>([
    [
      'Canvas',
      {
        'munozana_101_5001_result.json': ana,
        'munozana_101_5002_result.html': '',
        'libo_LATE_102_5003_result.txt': bo,
        'Cy_103_5004_work.docx': '',
      },
    ],
    [
      'Moodle, flat',
      {
        'Ana Muñoz_1_assignsubmission_file_result.json': ana,
        'Ana Muñoz_1_assignsubmission_file_package.json': '{}',
        'Bo Li_2_assignsubmission_file_result': bo,
        'Cy_3_assignsubmission_file_screen.png': '',
      },
    ],
    [
      'Moodle, within a folder',
      {
        'task/Ana Muñoz_1_assignsubmission_file/result.json': ana,
        'task/Ana Muñoz_1_assignsubmission_onlinetext/onlinetext.html': '',
        'task/Bo Li_2_assignsubmission_file/work.zip': zip({ 'work\\result.json': bo }),
        'task/Cy_3_assignsubmission_file/result.html': '',
      },
    ],
    ['groups', { 'a/ana/result.json': ana, 'a/bo.json': bo, 'a/Cy/k8s/web.yaml': '', '__MACOSX/a/x': '' }],
    ['a ZIP of ZIPs', { 'all.zip': zip({ 'ana.zip': zip({ 'r.json': ana }), 'bo/r.json': bo, 'Cy/': '' }) }],
    ['a ZIP beside its folder', { 'ana.zip': zip({ 'r.json': ana }), 'ana/r.json': ana, 'bo.json': bo, Cy: '' }],
  ])('%s', async (_, files) => {
    const { lines, leftOut } = await collect(files)
    expect(lines).toEqual(['Ana Muñoz | 1.5 | ', 'Bo Li | 0 | ', `Cy |  | ${none}`])
    expect(leftOut).toEqual([expect.stringMatching(`Cy.*: ${none}`)])
  })

  test('a ZIP is only read, and within limits', async () => {
    const deep = [1, 2, 3].reduce(inner => zip({ 'more.zip': inner }), zip({ 'result.json': bo }))
    const { lines } = await collect({
      'ana.zip': zip({ 'result.json': ana, '../../outside.json': bo }),
      'big.zip': zip({ 'result.json': new Uint8Array(2e6) }),
      'cut.zip': zip({ 'result.json': bo }).subarray(0, 60),
      'deep.zip': deep,
    })
    expect(lines).toEqual([
      'Ana Muñoz | 1.5 | ',
      'big |  | it has 2 MB; the limit is 1 MB',
      'cut |  | it is an archive; unpack it',
      'deep |  | it is an archive; unpack it',
    ])
  })
})

test('notes a total that differs from the checks', async () => {
  const { lines, warnings } = await collect({ 'bo.json': bo.replace('failed', 'passed') })
  const note = 'edited: its total is 0, but its checks give 1.5'
  expect([lines, warnings]).toEqual([[`Bo Li | 1.5 | ${note}`], [`bo.json: ${note}`]])
})

test('a reworded hint keeps results, and a changed check does not', async () => {
  const collectFor = (changed: string) => collect({ 'ana.json': ana }, { rubric: parseRubric('r.yaml', changed) })
  expect((await collectFor(text.replace('Create it', 'Look'))).count).toBe(1)
  expect((await collectFor(text.replace('deploy/web', 'deploy/db'))).count).toBe(0)
})

describe('results that andamio 0.5.0 wrote', () => {
  const read = (name: string) => readFileSync(fileURLToPath(new URL(`fixtures/0.5.0/${name}`, import.meta.url)), 'utf8')

  test.each(['file-manager', 'kubeadm', 'etcd-restore', 'shop'])('keep their points for %s', async name => {
    const rubric = name === 'shop' ? parseRubric('shop.yaml', read('shop.yaml')) : await loadRubric(name)
    const files = { 'ana.json': read(`${name}.json`), 'bo.json': await resultOf('Bo', 'failed', rubric) }
    const { earned } = JSON.parse(files['ana.json']).total
    const note = name === 'file-manager' ? 'an earlier version of the rubric' : ''
    for (const options of [{ rubric }, {}])
      expect((await collect(files, options)).lines).toEqual([`Ana Muñoz | ${earned} | ${note}`, 'Bo | 0 | '])
  })

  test('count for a reworded rubric that names the hash from the message', async () => {
    const [files, reworded] = [{ 'ana.json': read('shop.json') }, read('shop.yaml').replace('Create it', 'Look')]
    const { count, warnings } = await collect(files, { rubric: parseRubric('r.yaml', reworded) })
    const rubric = parseRubric('r.yaml', `${reworded}replaces: [${/[0-9a-f]{64}/.exec(warnings.join())}]`)
    expect([count, (await collect(files, { rubric })).count]).toEqual([0, 1])
  })
})

describe('with a roster', () => {
  const rosterOf = (content: string | Uint8Array) => loadRoster(join(write({ 'r.csv': content }), 'r.csv'))
  const collectWith = async (roster: string | Uint8Array, files: Files, column?: string) =>
    collect(files, { rubric: shop, roster: await rosterOf(roster), column })

  const plain = 'ID,Name\n007,Ana Muñoz\n008,Šimon Li\n009,Cy Young\n'
  test.each<[string, string | Uint8Array]>([
    ['commas', plain],
    ['semicolons and a byte-order mark', `\uFEFF${plain.replaceAll(',', ';').replaceAll('\n', '\r\n')}`],
    ['tabs in UTF-16', Buffer.from(`\uFEFF${plain.replaceAll(',', '\t')}`, 'utf16le')],
    ['Windows-1252', Buffer.from(plain.replace('Š', '\x8a'), 'latin1')],
    ['a title and empty rows', `Student names,\n,\n${plain}\n,\n`],
    ['names in two columns', 'NIA;Apellidos;Nombre\n007;Muñoz;Ana\n008;Li;Šimon\n009;Young;Cy'],
    ['a comma in a heading', 'NIA;Apellidos, nombre\n007;Muñoz, Ana\n008;Li, Šimon\n009;Young, Cy'],
  ])('%s: every student once', async (_, roster) => {
    const files = { 'a.json': await resultOf('7'), 'b.json': await resultOf('LI, simon', 'failed') }
    const { lines, csv, unmarked } = await collectWith(roster, files)
    expect(lines.map(line => line.replace(',', '.'))).toEqual(['007 | 1.5 | ', '008 | 0 | ', '009 |  | no submission'])
    expect([csv.includes('Šimon'), unmarked]).toEqual([true, [expect.stringMatching(/Cy.* \(009\): no submission/)]])
  })

  test('reports a doubtful match, and gives no points for it', async () => {
    const { lines, leftOut } = await collectWith(
      'ID,Name\n101,Ana Muñoz\n102,Ana Muñoz\n103,Bo Li Wu\n104,Cy\n105,Di\n',
      {
        'a.json': ana,
        '102/result.json': ana,
        'b.json': bo,
        'cy/result.json': await resultOf('Di'),
        'Zoe_9_assignsubmission_file_result.json': await resultOf('Di'),
        'e.json': await resultOf('Eve'),
      },
    )
    expect(lines.slice(0, 5).map(line => line.split(';')[0])).toEqual([
      '101 |  | no certain submission',
      '102 | 1.5 | ',
      '103 |  | no certain submission',
      '104 |  | no certain submission',
      '105 |  | no certain submission',
    ])
    expect(lines).toHaveLength(10)
    expect(leftOut.toSorted()).toEqual([
      'Zoe_9_assignsubmission_file_result.json: not sure whose it is: Di (105)',
      'a.json: not sure whose it is: Ana Muñoz (101) or Ana Muñoz (102)',
      'b.json: not sure whose it is: Bo Li Wu (103)',
      'cy/result.json: not sure whose it is: Cy (104) or Di (105)',
      'e.json: not in the roster',
    ])
  })

  test('chooses none of two results that differ', async () => {
    const files = { 'a.json': ana, 'b.json': await resultOf('Ana Muñoz', 'failed') }
    expect((await collectWith('Name\nMuñoz, Ana', files)).lines).toEqual([
      'Muñoz, Ana |  | results differ; keep one: a.json, b.json',
    ])
  })

  test("fills the column of Moodle's worksheet, and tells two students with one name apart", async () => {
    const roster = `Identifier,"Full name",Grade,"Maximum Grade","Last modified (grade)"
"Participant 1","Ana Muñoz",,"7,50",-
"Participant 2","Ana Muñoz",,"7,50",-
"Participant 3",=1+1,,"7,50",-`
    const { csv } = await collectWith(roster, { 'Ana Muñoz_2_assignsubmission_file/result.json': ana }, 'grade')
    expect(csv.split('\r\n').slice(1)).toEqual([
      '"Participant 1","Ana Muñoz",,"7,50","-"',
      '"Participant 2","Ana Muñoz","7,5","7,50","-"',
      `"Participant 3","'=1+1",,"7,50","-"`,
      '',
    ])
  })

  const worksheet = (maximum: string, grade = '') => `Name;Grade;Maximum Grade\nAna Muñoz;${grade};${maximum}`

  test.each([
    [worksheet('100.00'), 100],
    [worksheet('7,50'), 7.5],
    [worksheet('1.000,00'), 1000],
    ['Student,ID,Grade (77)\n    Points Possible,,100.00\n"Muñoz, Ana",1,', 100],
  ])('gives full points the maximum of %j', async (roster, maximum) => {
    const { importWarnings, csv } = await collectWith(roster, { 'ana.json': ana }, 'Grade')
    expect(importWarnings).toEqual([`The rubric's 1.5 points are scaled to the gradebook's maximum, ${maximum}.`])
    expect(csv).toMatch(new RegExp(`Ana.*[;,]${maximum}[;\r]`))
  })

  test('refuses to choose among several maxima, unless --scale does', async () => {
    const roster = await rosterOf(`${worksheet('10')}\nBen Ito;;20`)
    await expect(collect({ 'ana.json': ana }, { roster, column: 'Grade' })).rejects.toThrow('several maxima')
    const { importWarnings } = await collect({ 'ana.json': ana }, { roster, column: 'Grade', scale: 10 })
    expect(importWarnings).toEqual([expect.stringContaining('is 20. Before you import them')])
  })

  test.each([
    [worksheet('0,00'), 'Grade'],
    [worksheet(''), 'Grade'],
    [worksheet('100'), 'A new column'],
    ['First name,Last name,Assignment: Lab 1 (Real)\nAna,Muñoz,-', 'Assignment: Lab 1 (Real)'],
    ['Name,Max flow (Real),Lab 2 (Real)\nAna Muñoz,7.00,-', 'Lab 2 (Real)'],
  ])('requires --scale if %j has no maximum for %s', async (text, column) => {
    const roster = await rosterOf(text)
    const failure = { message: expect.stringContaining('no maximum'), next: expect.stringContaining('--scale 1.5') }
    await expect(collect({ 'ana.json': ana }, { roster, column })).rejects.toMatchObject({ exit: 64, failure })
    expect((await collect({ 'ana.json': ana }, { roster, column, scale: 20 })).csv).toMatch(/[;,]20[;\r]/)
  })

  test.each([
    ['- good work', '- good work'],
    ['- see main() again', '- see main() again'],
    ['+34 600 000 000', '+34 600 000 000'],
    ['@ana', '@ana'],
    ['=A1', "'=A1"],
    ['+HYPERLINK(A1)', "'+HYPERLINK(A1)"],
    ['-2 + cmd|calc!A0', "'-2 + cmd|calc!A0"],
  ])('a file for an import has the cell %s as %s', async (cell, written) => {
    const roster = `Name,Feedback,Grade,Maximum\nAna Muñoz,${cell},,10`
    const feedbackIn = async (column?: string) =>
      parse((await collectWith(roster, { 'ana.json': ana }, column)).csv, { bom: true })[1]?.[1]
    expect([await feedbackIn('Grade'), await feedbackIn()]).toEqual([written, `'${cell}`])
  })

  test.each([
    ['Nome,Cognome', 'Ana,Ejemplo Prueba'],
    ['Nome,Apelidos,Campus', 'Ana,Ejemplo Prueba,Vigo'],
    ['Llinatges,Nom', 'Ejemplo Prueba,Ana'],
    ['Campus,Izena,Abizenak', 'Leioa,Ana,Ejemplo Prueba'],
    ['Forename,Surname', 'Ana,Ejemplo Prueba'],
    ['Naam', 'Ana Ejemplo Prueba'],
    ['Nombre,Ape 1,Ape 2', 'Ana,Ejemplo,Prueba'],
    ['Name,Last name 1,Last name 2', 'Ana,Ejemplo,Prueba'],
    ['Name,Surname,Tutor name', 'Ana,Ejemplo Prueba,Bo Li'],
    ['Tutor name,Name', 'Bo Li,Ana Ejemplo Prueba'],
  ])('finds a student, and not her tutor, under the headings %s', async (head, row) => {
    const files = { 'a.json': await resultOf('Ana Ejemplo Prueba'), 'b.json': bo }
    const { unmarked, leftOut, warnings } = await collectWith(`${head},Email\n${row},ana@example.org`, files)
    expect([unmarked, leftOut]).toEqual([[], ['b.json: not in the roster']])
    expect(warnings).toEqual([expect.stringMatching(/^The roster identifies students by .*Email\./)])
  })

  test.each(['ana@example.org', '1234567'])('finds the id %s under any heading', async id => {
    const roster = 'Name,Posta,Matricola\nAna Muñoz,ana@example.org,1234567\nBo Li,bo@example.org,1234568'
    const { lines } = await collectWith(roster, { 'a.json': await resultOf(id) })
    expect(lines).toEqual(['Ana Muñoz | 1.5 | ', 'Bo Li |  | no submission'])
  })

  // The bytes are from Python's codecs.
  test.each([
    ['Ana Muñoz', 'Ana Mu\xf1oz'],
    ['Jiří Dvořák', 'Ji\xf8\xed Dvo\xf8\xe1k'],
    ['Gergő Szűcs', 'Gerg\xf5 Sz\xfbcs'],
    ['Анна Ли', '\xc0\xed\xed\xe0 \xcb\xe8'],
    ['Ayşe Doğan', 'Ay\xfee Do\xf0an'],
  ])("reads %s in the code page of Excel's language", async (name, bytes) => {
    const { lines, warnings } = await collectWith(Buffer.from(`Name\n${bytes}`, 'latin1'), {
      'a.json': await resultOf(name),
    })
    expect([lines, warnings]).toEqual([[`${name} | 1.5 | `], []])
  })

  test('names the code page if no submission confirms it', async () => {
    const { warnings } = await collectWith(Buffer.from('Name\nBo Li\nJi\xf8\xed', 'latin1'), { 'b.json': bo })
    expect(warnings).toEqual([expect.stringContaining('Windows-1252')])
  })

  test.each([
    ['5,50', ['Ana Muñoz: 7.5 replaces the grade 5,50']],
    ['7,50', []],
    ['-', []],
  ])('scales the points, and names the grade %s if it is replaced', async (grade, warnings) => {
    const options = { roster: await rosterOf(worksheet('7,50', grade)), column: 'Grade', scale: parseScale('7,5') }
    const csv = expect.stringContaining(';7,5;')
    expect(await collect({ 'ana.json': ana }, options)).toMatchObject({
      csv,
      warnings,
      importWarnings: [expect.stringContaining('scaled')],
    })
  })

  test.each(['0', '', '-1', 'ten', '1,000'])('refuses --scale "%s"', text =>
    expect(() => parseScale(text)).toThrow('above 0'),
  )

  test("fills the column of Canvas's gradebook, but not for an edited or ungraded result", async () => {
    const roster = `Student,ID,SIS User ID,SIS Login ID,Section,Student shop (77)
    Points Possible,,,,,1.50
"Muñoz, Ana",101,007,ana,A,
"Li, Bo",102,008,bo,A,1.00
"Young, Cy",103,009,cy,A,`
    const files = {
      'muozana_101_1_result.json': await resultOf('anita'),
      'libo_102_2_result.json': bo.replace('failed', 'passed'),
      'youngcy_103_3_result.json': await resultOf('', 'not-graded'),
    }
    const { csv, unmarked } = await collectWith(roster, files, 'Student shop')
    expect(parse(csv, { bom: true }).map(row => row.at(-1))).toEqual(['Student shop (77)', '1.50', '1.5', '1.00', ''])
    expect(unmarked).toEqual([expect.stringContaining('Li, Bo (102): edited'), 'Young, Cy (103): nothing was graded'])
    await expect(collectWith(roster, files, 'ID')).rejects.toThrow('identifies students')
  })

  test.each([
    ['Ana,ana@student.example.org\nBo,bo@student.example.org', 'no line has a column heading'],
    ['', 'no line has a column heading'],
    ['Name,ID\n', 'it has no students'],
    ['Name,ID\nMuñoz, Ana,7\nBo,8\nCy,9', 'more cells than headings'],
    ['Name,ID\n"Ana,7\nBo,8', 'Quote Not Closed'],
    [zip({ 'xl/workbook.xml': '' }), 'it is a workbook'],
  ])('refuses the roster %#', async (roster, cause) => {
    await expect(rosterOf(roster)).rejects.toMatchObject({ failure: { cause: expect.stringContaining(cause) } })
  })
})
