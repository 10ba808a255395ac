// Scripts that answer the trials of an add-on as its makers' program does, by the source files that are named here.
import type { Release } from '../releases/catalog.ts'

export function scriptFor({ product, version }: Release): string {
  // cmd/version/version.go and cmd/healthcheck/healthcheck.go
  if (product === 'traefik')
    return `case "$*" in
version) echo 'Version:      ${version}' ;;
healthcheck*--ping.entrypoint=none) echo 'Error calling healthcheck: ping: missing none entry point'; exit 1 ;;
*) exit 64 ;;
esac`
  // cmd/metrics-server/app/start.go
  if (product === 'metrics-server') return `case "$*" in *--version) echo v${version} ;; *) exit 64 ;; esac`
  // speaker/main.go and controller/main.go
  return `case "$*" in *-tls-min-version=none) ;; *) exit 64 ;; esac
echo '{"level":"info","msg":"MetalLB speaker starting version ${version} (commit dev, branch dev)","version":"${version}"}'
echo '{"level":"error","msg":"failed to parse TLS flags","op":"startup"}'
exit 1`
}
