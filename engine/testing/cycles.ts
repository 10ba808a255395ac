/** Returns the import cycles, as groups of files that import each other, by Tarjan's algorithm. */
export function findCycles(imports: ReadonlyMap<string, readonly string[]>): readonly (readonly string[])[] {
  const order = new Map<string, number>()
  const stack: string[] = []
  const found: string[][] = []

  /** Visits the imports of `file`; returns the earliest file on the stack that they lead back to. */
  const visit = (file: string): number => {
    const own = order.size
    order.set(file, own)
    stack.push(file)
    let earliest = own
    for (const next of imports.get(file) ?? []) {
      if (!imports.has(next)) continue
      const seen = order.get(next)
      if (seen === undefined) earliest = Math.min(earliest, visit(next))
      else if (stack.includes(next)) earliest = Math.min(earliest, seen)
    }
    if (earliest === own) {
      const group = stack.splice(stack.lastIndexOf(file))
      if (group.length > 1 || imports.get(file)?.includes(file)) found.push(group)
    }
    return earliest
  }
  for (const file of imports.keys()) if (!order.has(file)) visit(file)
  return found
}
