/** The forms of the checks in an app's `test`: a rubric's `http` and `run`, with what only a test may do. */
import * as z from 'zod'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../../engine/inventory/parse.ts'
import { oneOf, strictObject } from '../../../engine/inventory/provider-fields.ts'
import { reportIssues } from '../../../engine/inventory/schema.ts'
import { formsWith, matching, name, namespace } from '../../checks/forms.ts'

const { http, run } = formsWith({})
const { timeout } = run.shape

const headers = z.record(matching('the name of a header', /^[\w-]+$/), matching('a string of one line', /^[ -~]*$/), {
  error: 'headers, each as `Name: value`',
})

const forms = {
  http: strictObject('a check', {
    ...http.shape,
    method: oneOf(['GET', 'POST', 'PUT', 'PATCH', 'DELETE']).default('GET'),
    headers: headers.optional(),
    body: z.json().optional().describe('A string is sent as it is, and any other value as JSON.'),
    timeout,
  }),
  run: strictObject('a check', {
    run: run.shape.run.describe('Runs on this machine, or with `in` in a pod.'),
    in: matching(
      'deployment/NAME, statefulset/NAME, daemonset/NAME or pod/NAME',
      /^(deployment|statefulset|daemonset|pod)\/[a-z0-9][a-z0-9.-]*$/,
    ).optional(),
    container: name.optional().describe("Default: the pod's first."),
    namespace: namespace.optional(),
    timeout,
    expect: run.shape.expect,
  }),
}

export type TestRequest = z.infer<typeof forms.http>
export type TestCommand = z.infer<typeof forms.run>
export type TestCheck = TestRequest | TestCommand

type Written = Readonly<Record<string, unknown>>

/** Keys that a check may not have, each with a message and advice. */
function listMisplacedKeys(check: Written): readonly (readonly [key: string, message: string, next: string])[] {
  const isIngress = String(check.http).startsWith('ingress/')
  const isLocal = 'run' in check && !('in' in check)
  const rules = [
    ['on', true, 'a test cannot run on hosts', 'leave it out for this machine, or write `in: deployment/NAME`'],
    ['disturbs', true, 'a test cannot stop things', 'put this check into a rubric'],
    ['port', isIngress, 'is only for a Service', 'leave it out'],
    ['host', 'http' in check && !isIngress, 'is only for an Ingress', 'write `headers: { Host: NAME }`'],
    [
      'body',
      'http' in check && (check.method ?? 'GET') === 'GET',
      'a GET sends no body',
      'add `method: POST`, or move it under `expect`',
    ],
    ['container', isLocal, 'is only for a command in a pod', 'add `in: deployment/NAME`'],
    ['namespace', isLocal, 'is only for a command in a pod', 'add `in: deployment/NAME`'],
  ] as const
  return rules.flatMap(([key, isMisplaced, message, next]) =>
    isMisplaced && key in check ? [[key, message, next]] : [],
  )
}

/** Reports the mistakes that show in the inventory alone. */
export function validateTests(apps: NonNullable<LabHosts['apps']>, refuse: ReportInventoryProblem): void {
  const problem = (path: readonly (string | number)[], message: string, next = 'see docs/guides/apps.md#test-it') =>
    refuse(path.map(String), message, next)
  for (const [app, { test = [] }] of Object.entries(apps))
    for (const [index, item] of test.entries()) {
      const path = ['apps', app, 'test', index]
      const check: Written = Object(item)
      const misplaced = listMisplacedKeys(check)
      if ('http' in check === 'run' in check)
        problem(path, 'a check needs either `http` or `run`', 'write { http: service/NAME } or { run: COMMAND }')
      else if (misplaced.length > 0)
        for (const [key, message, next] of misplaced) problem([...path, key], message, next)
      else reportIssues({ value: { apps }, problem }, formOf(check).safeParse(check).error?.issues, path)
    }
}

/** For editors. */
export const testShape = z.array(z.union(Object.values(forms)))

export const formOf = (check: unknown) => ('http' in Object(check) ? forms.http : forms.run)
