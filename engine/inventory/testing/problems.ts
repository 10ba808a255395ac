import { InventoryError, type InventoryProblem } from '../document.ts'

/** Returns the error with which `parse` refuses an inventory, if it does. Any other error fails the test. */
export function catchInventoryError(parse: () => unknown): InventoryError | undefined {
  try {
    parse()
    return undefined
  } catch (error) {
    if (error instanceof InventoryError) return error
    throw error
  }
}

export const catchProblems = (parse: () => unknown): readonly InventoryProblem[] =>
  catchInventoryError(parse)?.problems ?? []

/** Returns `line:column path: message` for a problem in lab.yaml. */
export const describeProblem = ({ place, path, message }: InventoryProblem): string =>
  `${place.replace('lab.yaml:', '')} ${path}: ${message}`
