/** Tells the services that run to completion from those that keep running. Compose itself makes no such difference. */
import { readContainerStart } from '../../read/container-start.ts'
import type { ComposeProject } from './config.ts'
import { inspectDockerfile } from './image.ts'
import { listAliases, listPorts, mentionsHost } from './network.ts'
import type { ServiceContext } from './scope.ts'

/** The `depends_on` conditions with which other services wait for this one. */
const listConditions = ({ services }: ComposeProject, key: string): readonly string[] =>
  Object.values(services).flatMap(({ depends_on }) => depends_on?.[key]?.condition ?? [])

/** Whether the service has a program of the project, and not only that of a base image, which may be a server. */
function hasOwnProgram(scope: ServiceContext, key: string): boolean {
  const service = scope.project.services[key] ?? {}
  if (service.command ?? service.entrypoint) return true
  const { entrypoint, cmd } = readContainerStart({ value: {}, path: [] }, inspectDockerfile({ ...scope, service }))
  return Boolean(entrypoint ?? cmd)
}

/** Whether the service runs to completion. */
export function isJob(scope: ServiceContext, key = scope.key): boolean {
  if (scope.project.runs?.has(key)) return scope.project.runs.get(key) === 'once'
  const { restart, ports, expose, healthcheck, command, entrypoint } = scope.project.services[key] ?? {}
  const conditions = listConditions(scope.project, key)
  if (conditions.length > 0) return conditions.includes('service_completed_successfully')
  if (restart !== 'no' || ports || expose || healthcheck) return false
  return Boolean(command ?? entrypoint) || (hasOwnProgram(scope, key) && mayExit(scope, key))
}

/**
 * Compose does not restart a service that exits, but a Deployment does. Only its code shows whether it exits, so this
 * assumes that any of the project's programs may exit, unless it looks like a server.
 */
export function mayExit(scope: ServiceContext, key: string): boolean {
  const { project } = scope
  if (project.runs?.has(key)) return project.runs.get(key) === 'once'
  const service = project.services[key] ?? {}
  const { restart = 'no', healthcheck, command, entrypoint } = service
  if (/^(always|unless-stopped)$/.test(restart) || healthcheck || listPorts(service).length > 0) return false
  const others = Object.values(project.services).filter(other => other !== service)
  const settings = JSON.stringify(others.map(other => [other.environment, other.command]))
  if ([key, ...listAliases(project, key)].some(host => mentionsHost(settings, host))) return false
  const hasCommand = Boolean(command ?? entrypoint)
  const dockerfileInfo = inspectDockerfile({ ...scope, service })
  // Servers such as Redis get their settings as a command.
  if (!dockerfileInfo) return hasCommand && listConditions(project, key).length === 0
  // In a shared Dockerfile, EXPOSE describes the server that this service's command replaces.
  const isShared = others.some(other => inspectDockerfile({ ...scope, service: other })?.text === dockerfileInfo.text)
  return (hasCommand && isShared) || !dockerfileInfo.instructions.some(({ name }) => name === 'EXPOSE')
}

/** For a service that may exit, and becomes a Deployment. */
export function warnOfExit(scope: ServiceContext): void {
  const { project, service, key, warn } = scope
  const missing = [service.restart === 'no' ? [] : '`restart: "no"`', hasOwnProgram(scope, key) ? [] : 'a `command`']
  const asJob =
    listConditions(project, key).length > 0
      ? 'depend on it with `condition: service_completed_successfully`'
      : `give it ${missing.flat().join(' and ')}`
  warn(
    `it has no port, health check or \`restart: always\`, and became a Deployment, which fails if its program ends. If it is a one-time job, ${asJob}; then delete k8s and the inventory, and run init again`,
  )
}
