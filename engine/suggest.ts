/**
 * Returns the candidate that a mistyped word most likely meant, or undefined if none is close: at most one typo in a
 * short word, one per three letters in a longer one, and never more than `maxTypos`. Two swapped letters count as one
 * typo. Of equally close candidates, the one with the same digits wins: `workr` means `workers` rather than `worker1`.
 */
export function closest(
  word: string,
  candidates: Iterable<string>,
  maxTypos = Number.POSITIVE_INFINITY,
): string | undefined {
  let best: string | undefined
  let bestScore = Number.POSITIVE_INFINITY
  const digits = digitsOf(word)
  for (const candidate of candidates) {
    // Use the longer of the two, so that a missing letter does not lower the limit.
    const limit = Math.min(maxTypos, Math.max(1, Math.floor(Math.max(word.length, candidate.length) / 3)))
    if (candidate === word || Math.abs(candidate.length - word.length) > limit) continue
    const typos = distance(word.toLowerCase(), candidate.toLowerCase())
    const score = typos + (digitsOf(candidate) === digits ? 0 : 0.5)
    if (typos <= limit && score < bestScore) [best, bestScore] = [candidate, score]
  }
  return best
}

/** `did you mean workers?`, or else the list of choices. */
export function didYouMean(word: string, candidates: Iterable<string>, listLabel: string): string {
  const known = [...candidates]
  const meant = closest(word, known)
  if (meant !== undefined) return `did you mean ${meant}?`
  return known.length === 0 ? `${listLabel}: none` : `${listLabel}: ${known.join(', ')}`
}

const digitsOf = (word: string): string => word.replaceAll(/\D/g, '')

/** Damerau-Levenshtein, optimal string alignment. */
function distance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)]
  const at = (i: number, j: number): number => rows[i]?.[j] ?? Number.POSITIVE_INFINITY
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    rows.push(row)
    for (let j = 1; j <= b.length; j++) {
      const differs = a[i - 1] === b[j - 1] ? 0 : 1
      let typos = Math.min(at(i - 1, j) + 1, at(i, j - 1) + 1, at(i - 1, j - 1) + differs)
      if (a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]) typos = Math.min(typos, at(i - 2, j - 2) + 1)
      row[j] = typos
    }
  }
  return at(a.length, b.length)
}
