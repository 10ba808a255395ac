/** Recorded responses of a registry: its challenge, where uploads continue, and how it reports an existing blob. */
export interface RecordedRegistry {
  /** Name of the registry. */
  readonly of: string
  /** Program and version, or the date for a hosted one, and how it was recorded or where it was published. */
  readonly source: string
  readonly host: string
  readonly repository: string
  /** A user name in the form that its manual describes. */
  readonly user: string
  /** Challenge of its 401. REALM is replaced by the address of the tests' token server. */
  readonly challenge: string
  /** Location of its 202 to POST. */
  readonly location: string
  /** Status of a HEAD request for an existing blob. */
  readonly existingBlobStatus: number
}

/** From the distribution specification 1.1, for registries without a published response. */
const ok = 200

/** Verbatim, except for opaque tokens, which are shortened. */
export const recordedRegistries: readonly RecordedRegistry[] = [
  {
    of: 'distribution, its blobs at another server',
    source: 'docker-registry 2.8.2+ds1 of Debian 12 with the storage middleware `redirect`, asked by curl',
    host: '127.0.0.1',
    repository: 'probe',
    user: 'somebody',
    challenge: 'Basic realm="the registry"',
    location:
      'http://127.0.0.1:5777/v2/probe/blobs/uploads/f64a963e-c681-4e96-a484-acba54ad08af?_state=OT6BKOltdNfMtnJjax2rPHdUbzmN',
    existingBlobStatus: 307,
  },
  {
    of: 'Docker Hub',
    source: '2021-04-14, https://github.com/moby/buildkit/issues/2068',
    host: 'registry-1.docker.io',
    repository: 'rappertomate/cache-test',
    user: 'rappertomate',
    challenge: 'Bearer realm="REALM",service="registry.docker.io"',
    location:
      'https://registry-1.docker.io/v2/rappertomate/cache-test/blobs/uploads/2d3f3e02-25aa-40a6-bdbf-01c165713834?_state=4O3gbkLqBWZbzf4VSBGgoQZHlcScEE1IJVY0HJGOBIl7',
    existingBlobStatus: ok,
  },
  {
    of: 'GitHub Container Registry',
    source: '2022-06-01, https://github.com/docker/build-push-action/issues/626',
    host: 'ghcr.io',
    repository: 'sap-samples/btp-setup-automator',
    user: 'somebody',
    challenge: 'Bearer realm="REALM",service="ghcr.io",scope="repository:sap-samples/btp-setup-automator:pull"',
    location: '/v2/sap-samples/btp-setup-automator/blobs/upload/79cc438b-3632-4c5a-a6bf-c57d5f99a4fc',
    existingBlobStatus: ok,
  },
  {
    of: 'Google Artifact Registry',
    source:
      'challenge: 2021-05-18, https://github.com/docker/setup-buildx-action/issues/79; location: 2022-05-25, https://github.com/gitpod-io/gitpod/issues/10214',
    host: 'europe-west1-docker.pkg.dev',
    repository: 'wa4x-160521/backend/probe',
    user: '_json_key',
    challenge: 'Bearer realm="REALM",service="europe-west1-docker.pkg.dev",scope="repository:wa4x-160521/backend:pull"',
    location:
      '/artifacts-uploads/namespaces/prince-tf-experiments/repositories/dazzle/uploads/AHf3wE4nAr2pE2m5WYTLzxtkWHVsATsFFV0XroRrFeL1bPc9mWPrQxwMUZUzv2wWROHtqEi8boRcIfJfiE55Luk3vEZml6an89sEZInQMRpCkg6G6pezPnp1OmW5urwCuWIqDXw5xXzKDKlZzOj69_EUAGo8jYlLcjnccYsWTGB2n-oT8-DIV4sU',
    existingBlobStatus: ok,
  },
  {
    of: 'Amazon ECR',
    source:
      'challenge: https://github.com/NVIDIA/enroot/issues/59; location: 2021-09-01, https://github.com/regclient/regclient/issues/81',
    host: '583787846583.dkr.ecr.eu-central-1.amazonaws.com',
    repository: 'iss-scan-temp',
    user: 'AWS',
    challenge: 'Basic realm="https://1234.dkr.ecr.eu-west-2.amazonaws.com/",service="ecr.amazonaws.com"',
    location:
      'https://583787846583.dkr.ecr.eu-central-1.amazonaws.com/v2/iss-scan-temp/blobs/uploads/b86a3a1f-720f-41c2-8b54-0e3733a47615',
    existingBlobStatus: ok,
  },
  {
    of: 'Harbor, behind a proxy that ends TLS, its blobs at S3',
    source:
      'challenge: https://github.com/goharbor/harbor/issues/19787; location: 2025-10-31, https://github.com/apache/apisix/issues/12705; blob: 2023-04-27, https://github.com/goharbor/harbor/issues/18611',
    host: 'harbor.example.com',
    repository: 'spmall/ng/nginxp',
    user: 'robot$spmall+ci',
    challenge: 'Bearer realm="REALM",service="harbor-registry"',
    location:
      'http://harbor.example.com/v2/spmall/ng/nginxp/blobs/uploads/11f6c924-65bd-443f-ba17-f1b9a60331ca?_state=HFO_-CUNSdwlQU7zUkYtCc13TbXLH0kq3P_aoMDHOgt7In0%3D',
    existingBlobStatus: 307,
  },
]
