/** The name of a value that a step provides to later steps and roles, with the type of that value. */
export type Fact<T> = string & { readonly valueType?: T }

export const defineFact = <T>(name: string): Fact<T> => name
