/** Merges lists of mount or export options. Of two options for one setting, such as `sync` and `async`, the later wins. */
export const mergeOptions = (
  defaults: readonly string[],
  given: readonly string[],
  settingOf: (option: string) => string,
): readonly string[] => [...new Map([...defaults, ...given].map(option => [settingOf(option), option])).values()]
