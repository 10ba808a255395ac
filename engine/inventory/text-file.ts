export * from '../state/text-file.ts'
