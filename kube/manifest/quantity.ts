/** Kubernetes' quantities: `250m`, `512Mi`, `1e3`. */
export const quantityPattern = /^\s*([+-]?(?:\d+\.?\d*|\.\d+))(?:([KMGTPE])i|([numkMGTPE])|[eE]([+-]?\d+))?\s*$/

/** Returns bytes, CPUs or a count; NaN for anything but a quantity. */
export function parseQuantity(quantity: unknown): number {
  const [, number, binary, decimal = ' ', exponent] = quantityPattern.exec(String(quantity)) ?? []
  if (binary) return Number(number) * 1024 ** ' KMGTPE'.indexOf(binary)
  return Number(`${number}e${exponent ?? 3 * ('num kMGTPE'.indexOf(decimal) - 3)}`)
}
