import { expect, test } from 'vitest'
import { renderReference } from './testing/reference.ts'

test('the reference of resources is current; vitest run --update rewrites it', async () => {
  await expect(renderReference()).toMatchFileSnapshot('../../docs/reference/resources.md')
})
