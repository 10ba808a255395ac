/**
 * Shell commands for a private mount namespace of a test: everything written to this machine's disks from then on goes
 * to memory below `$scratch`, and is gone with the namespace.
 */
export const tmpfsOverlayScript = `mount -t tmpfs -o mode=0755 private "$scratch"
mkdir "$scratch/upper" "$scratch/work"
for tree in etc run home opt srv mnt usr var; do
  mkdir -p "$scratch/upper/$tree" "$scratch/work/$tree"
  mount -t overlay -o "lowerdir=/$tree,upperdir=$scratch/upper/$tree,workdir=$scratch/work/$tree" overlay "/$tree"
done`
