import { vi } from 'vitest'

/** Makes `isRoot()` answer for this user until the test ends, no matter who runs the test. Gives no rights. */
export function stubUser(user: 'root' | 'ordinary'): void {
  vi.spyOn(process as Required<NodeJS.Process>, 'getuid').mockReturnValue(user === 'root' ? 0 : 1000)
}
