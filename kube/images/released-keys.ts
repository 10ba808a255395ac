/**
 * Builds whose inputs have changed, but whose earlier result still works: a go.mod that shares compiled packages with
 * Kubernetes, for example. They keep the cache key that 0.4.0 gave them, so its caches, archives and labs have
 * nothing to build. Any further change gives a new key.
 */
const releasedKeys: Readonly<Record<string, string>> = {
  c04f8546b1e761a7: '569e315d3eaff3db', // go-kubernetes
  d6900fceebe6c5ce: 'bb4e3df7936992c2', // go-etcd
  bff99a9609e5e123: 'b68d5df39e1018f8', // volumes linux/amd64
  '010b6462b44fd427': '4024289da92ff136', // volumes linux/arm64
  '80b32b51aef3bca4': '34b043bb697d0fbf', // metrics linux/amd64
  b33fdae9d0a71713: '85ba9bf393eb93e2', // metrics linux/arm64
}

/** Maps a hash of build inputs to the cache key of a mirror part, or to an image tag. */
export const keepReleasedKey = (hash: string): string => releasedKeys[hash] ?? hash
