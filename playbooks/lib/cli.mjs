#!/usr/bin/env node
// @ts-check
// The command `andamio`. Node parses all static imports before it runs any, so the rest waits for the version check.
import '../../engine/process/node-version.mjs'

import('./dispatch.mjs')
