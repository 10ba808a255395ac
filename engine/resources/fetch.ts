/** Downloads that run on the host, so large files never pass through the operator's machine. */
import { findExistingParent, makeStage } from '../connection/upload.ts'
import { AndamioError } from '../errors.ts'
import type { HostShell } from '../resource/host-shell.ts'
import { type Eventual, known } from '../resource/late.ts'
import { raw, sh } from '../shell/sh.ts'
import { bytes } from './content.ts'
import { checkName } from './names.ts'

export interface Download {
  /** `https://` or `http://`, or `file://` for a file on the host. The host fetches it with curl. */
  readonly url: Eventual<string>
  /** 64 hexadecimal digits, as `sha256sum` prints them. With it, `--check` needs no network. */
  readonly sha256: string
}

/** Validates a download, and returns its checksum in the probes' format, `sha256:<hex>`. */
export function checkDownload({ url, sha256 }: Download): string {
  if (url === undefined || known(url) !== undefined) checkUrl(String(known(url)))
  checkName('SHA-256 checksum of 64 hexadecimal digits', sha256, /^(sha256:)?[0-9a-fA-F]{64}$/)
  return `sha256:${sha256.slice(-64).toLowerCase()}`
}

function checkUrl(url: string): string {
  refusePassword(url)
  return checkName('URL with https://, http:// or file://', url, /^(https?|file):\/\/\S+$/)
}

export function refusePassword(url: string): void {
  if (/^\w+:\/\/[^/@]*:[^/]*@/.test(url))
    throw new TypeError('a password in a URL would appear in logs: write it to ~/.netrc on the host, as a Secret')
}

/**
 * Shell text that makes `$stage`, a private folder that is removed when the script ends. It lies in `folder` or its
 * nearest existing parent, so that files can be renamed from it.
 */
export const stageScript = (folder: string): string => sh`
beside=${folder}; ${raw(findExistingParent)}
${raw(makeStage)}; trap 'exit 1' HUP INT TERM PIPE`

const timeoutSeconds = 3600

/**
 * Downloads to `$file` in a `$stage` near `folder`, then runs `script` and returns its output. Throws
 * `checksum-mismatch` without running `script`. `prelude` may set curl's environment.
 */
export async function fetchAndRun(
  on: HostShell,
  download: Download,
  folder: string,
  script: string,
  prelude = '',
): Promise<string> {
  const [url, expected] = [checkUrl(String(bytes(download.url))), checkDownload(download)]
  const output = await on.run(
    sh`${raw(stageScript(folder))}
file=$stage/download
${raw(prelude)}
curl --fail --silent --show-error --location --globoff --netrc-optional --retry 3 --connect-timeout 20 \
  --speed-limit 1 --speed-time 60 --output "$file" --url ${url}
sum=$(sha256sum <"$file"); sum=sha256:\${sum%% *}
[ "$sum" = ${expected} ] || { echo "mismatch $sum"; exit 0; }
${raw(script)}`,
    { what: `download ${url}`, timeoutSeconds },
  )
  if (!output.startsWith('mismatch ')) return output
  throw new AndamioError({
    code: 'checksum-mismatch',
    message: `${url} does not have the declared checksum`,
    cause: `${on.host} received ${output.slice('mismatch '.length)}, not ${expected}`,
    next: "The download was discarded. Compare the URL and the checksum with the publisher's.",
  })
}
