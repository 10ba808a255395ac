import { raw, sh } from './sh.ts'

/** The brackets keep the pattern from matching itself in the output of `ps`. */
const [endLine, endPattern] = ['andamio: end of output $$', String.raw`andamio:[ ]end of output $$\$`]

/**
 * Shell text that runs `script` in a subshell and exits with its status. It prints the script's output and errors in
 * their order, followed by one more newline.
 *
 * It returns when the script exits, even if a background process remains. Such a process would keep the SSH session
 * open, or write into the output of later commands, and eventually be killed by SIGPIPE. So the script writes to its
 * own pipe, which `cat` drains after the script exits, for as long as any process has the pipe open.
 */
export const withOutputPipe = (script: string, { isUnbuffered = false } = {}): string => `(
andamio_options=$-; set +e; exec 4>&1
andamio_script() {
case $andamio_options in (*e*) set -e ;; esac
${script}
}
${relay(isUnbuffered)}
)`

const relay = (isUnbuffered: boolean): string => sh`andamio_status=$(
  exec 3>&1 >&4 4>&-
  { (exec 2>&1 3>&-; andamio_script); echo $? >&3; echo "${raw(endLine)}"; } | {
    exec 3<&0
    LC_ALL=C sed${raw(isUnbuffered ? ' -u' : '')} "/${raw(endPattern)}/{s///;q;}"
    exec >/dev/null 2>&1; cd /; cat <&3 &
  }
)
exit "\${andamio_status:-1}"`
