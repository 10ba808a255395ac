import { homedir } from 'node:os'

/** Replaces a leading `~`, as a shell does. */
export const expandHome = (path: string): string => path.replace(/^~(?=\/|$)/, () => homedir())
