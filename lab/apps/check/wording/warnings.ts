/** The sentences for advice on an app's entry, files and builds. */
import { adviseBuildTool } from '../../read/builds.ts'
import { ownFileAdvice } from '../../read/compile-commands.ts'
import type { SignOfOwnImage, Warning, WarningFacts } from '../../warnings.ts'

function describeSign(sign: SignOfOwnImage): string {
  if (sign === 'never pulled') return 'its imagePullPolicy is Never'
  if (sign === 'local name') return 'it has the name of a local image'
  return 'dockerfile' in sign ? `${sign.dockerfile} fits it` : `it shares the registry account of ${sign.sibling}`
}

const wordings: { readonly [Kind in keyof WarningFacts]: (warning: Warning<Kind>) => string } = {
  'manifest-note': ({ place, message }) => `${place}: ${message}`,
  'misnamed-file': ({ message, next }) => `${message}. ${next}`,
  'env-line-without-value': ({ place }) => `${place}: this line has no value, and is skipped. Write NAME=value`,
  'env-unset': ({ place, variable }) =>
    `${place}: the value of ${variable} refers to a variable that no env file sets before it. Set that variable, or use single quotes for a literal $`,
  'address-with-two-uses': ({ place, text, target, variable = 'this one', needed, fix }) => {
    const next = fix
      ? `Add \`${fix}\` under \`replace\``
      : 'No port tells the two apart: write another text there, and give it its own key under `replace`'
    return `${place}: ${text} has two uses, and becomes ${target}, but ${variable} seems to need ${needed}. ${next}`
  },
  'archive-of-other-name': ({ archive, tags, key }) =>
    `${archive} holds ${tags.join(', ')}, which will run as ${key}. Save the image under that name`,
  'merged-tags': ({ images }) =>
    `${images.join(' and ')} all become the same built image. If they should differ, give each tag its own entry under images`,
  'unbuilt-image': ({ place, image, sign, fix, key }) =>
    `${place}: nothing builds ${image}, although ${describeSign(sign)}. Add ${fix}, or pull: [${key}]`,
  'unused-dockerfile': ({ dockerfile, candidate }) => {
    const advice = candidate
      ? `If it builds ${candidate.image}, add images: { ${candidate.fix} }. To pull all images,`
      : "Check that these are the app's manifests; if so,"
    return `nothing is built, although the project has ${dockerfile}. ${advice} add pull: []`
  },
  'dropped-build-options': ({ place, image, target, args, fix }) =>
    `${place}: ${image} is built without ${[...(target ? [`the target ${target}`] : []), ...args].join(', ')}. Write images: { ${fix} }, or args: {} to silence this warning`,
  'unmatched-copy': ({ place, context, sources }) =>
    `${place}: nothing in ${context} matches ${sources.join(', ')}, so the build may fail. ${adviseBuildTool(sources.join(' ')) ?? 'Create such a file, or remove the line'}`,
  'unset-args': ({ first, others }) => {
    const more = [...new Set(others.map(({ name, key }) => (key === first.key ? name : `${name} of ${key}`)))]
    return `${first.place}: ARG ${first.name} has no value${more.length > 0 ? `, nor ${more.length > 1 ? 'have' : 'has'} ${more.join(', ')}` : ''}. Add args: { ${first.name}: VALUE } to the image ${first.key}; "" leaves it empty`
  },
  'unexposed-port': ({ place, port, exposedAt, exposed }) =>
    `${place}: the container has the port ${port}, but ${exposedAt} exposes ${exposed}. Use the program's listening port in both files, and as the Service's targetPort`,
  'outdated-copy': ({ dockerfile, original }) =>
    `${dockerfile} is built in place of ${original}, and they differ. Make the same edit in both, or delete the comment that names the original`,
  'outdated-program': ({ source, program, run, place, fix }) =>
    `${source} is newer than ${program}, so the image has the old program. Run \`${run}\` as ${place} does, or add to the app's entry, or uncomment there:\n${fix}`,
  'shared-output': ({ place, overwrittenAt, output }) =>
    `${place} and ${overwrittenAt} both write ${output}, so the images that copy it would all get the same program. ${ownFileAdvice}`,
  'prebuild-of-submission': () => '`prebuild` does not run for a submission, because its commands are not confined',
  'no-service': ({ workload }) =>
    `${workload} has a port, but no Service exposes it, so the app gets no address. Add one of type NodePort`,
  'no-shared-storage': ({ owner }) => `${owner} needs shared storage: put a host into the group storage`,
  'ignored-annotations': ({ ingress, annotations }) =>
    `Traefik ignores ${annotations.join(', ')} of ${ingress}. If the app depends on that, add its ingress controller as an app`,
  'redirect-without-tls': ({ ingress }) =>
    `${ingress} has no \`tls\`, but HTTP is redirected to HTTPS. Add \`ingress: nginx\` to the app's entry for plain HTTP, or \`ingress: traefik\` to keep the redirect`,
}

export const wordWarning = <Kind extends keyof WarningFacts>(warning: Warning<Kind>): string =>
  wordings[warning.kind](warning)
