import { expect, test } from 'vitest'
import { findMirrorBaseImage, mirrorAdvice, mirrorBaseImages, recipeOf } from './base-images.ts'

const nameOf = (tag: string) => findMirrorBaseImage(`docker.io/library/${tag}`)?.name

test('finds images by their official tags', () => {
  expect(['debian:12-slim', 'debian:bookworm', 'debian:latest'].map(nameOf)).toEqual([
    'debian-12',
    'debian-12',
    'debian-13',
  ])
  expect(['python:3.13', 'python:3.13-slim', 'python:3.11-slim-bookworm'].map(nameOf)).toEqual([
    'python-3.13',
    'python-3.13-slim',
    'python-3.11-slim',
  ])
  expect(['python:3.15', 'python:3.14-slim-trixie', 'python:3.15-slim-bookworm'].map(nameOf)).toEqual([
    'python-3.15',
    'python-3.14-slim',
    'python-3.15-slim-bookworm',
  ])
  expect(['node:24', 'node:lts-slim', 'node:24-trixie'].map(nameOf)).toEqual([
    'node-24',
    'node-26-slim',
    'node-24-trixie',
  ])
  expect(['node:24', 'node:26'].map(tag => findMirrorBaseImage(`docker.io/library/${tag}`)?.release)).toEqual([
    'bookworm',
    'trixie',
  ])
  expect(['golang:1.26', 'golang:1.27-bookworm', 'golang:1', 'golang:latest'].map(nameOf)).toEqual([
    'golang-1.26',
    'golang-1.27-bookworm',
    'golang-1.27',
    'golang-1.27',
  ])
  expect(['node:24-slim', 'golang:1.26-bookworm'].map(nameOf)).toEqual(['node-24-slim', 'golang-1.26-bookworm'])
  expect(['debian:11', 'python:3.12-slim', 'node:24-alpine'].map(nameOf)).toEqual([undefined, undefined, undefined])
  expect(findMirrorBaseImage('ghcr.io/library/debian:12')).toBeUndefined()
})

test('no tag belongs to two images, and each comes after the one below it', () => {
  const tags = mirrorBaseImages.flatMap(({ kind, tags }) => tags.map(tag => `${kind}:${tag}`))
  expect(new Set(tags).size).toBe(tags.length)
  for (const [index, { on }] of mirrorBaseImages.entries())
    if (on) expect(mirrorBaseImages.slice(0, index)).toContain(on)
})

test('a recipe contains those below it', () => {
  const [debian, python] = ['debian:13', 'python:3.13-slim'].map(tag => findMirrorBaseImage(`docker.io/library/${tag}`))
  if (!debian || !python) throw new Error('both are made')
  expect(recipeOf(python).slice(0, recipeOf(debian).length)).toEqual(recipeOf(debian))
})

test('says how to do without a registry', () => {
  expect(mirrorAdvice('docker.io/library/alpine:3.22')).toContain('debian:12')
  expect(mirrorAdvice('docker.io/library/node:24')).toContain('makes the image itself')
})
