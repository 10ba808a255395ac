import { usageError } from '../errors.ts'

/** Whether `ANDAMIO_DOWNLOADS=off` forbids downloads of released programs. Throws `usage` for an unknown value. */
export function areDownloadsOff(): boolean {
  const value = process.env.ANDAMIO_DOWNLOADS || 'on'
  if (value === 'on' || value === 'off') return value === 'off'
  throw usageError({
    code: 'usage',
    message: `ANDAMIO_DOWNLOADS is "${value}"`,
    next: 'Set it to on or off, or unset it.',
  })
}
