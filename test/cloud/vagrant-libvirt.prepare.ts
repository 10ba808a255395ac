/** Builds the box, and what the stand-in for upstream serves. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Emit } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { libvirtBox, libvirtCloudImage } from '../support/libvirt/box.ts'
import { say } from '../support/log.ts'
import { addBaseImages } from '../support/second-upstream/docker-hub.ts'

const emit: Emit = event => event.type === 'progress' && say(`${event.task}: ${event.detail ?? event.ended}`)
const options = { cacheFolder: cacheFolder(), emit, signal: new AbortController().signal }
await buildMirror(options)
await buildMirror(options, [libvirtBox, libvirtCloudImage])
const store = await mkdtemp(join(tmpdir(), 'andamio-images-'))
await addBaseImages(store, cacheFolder())
await rm(store, { recursive: true })
