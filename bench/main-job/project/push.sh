#!/bin/sh
# Pushes those images of images/ that the registry lacks; a tag is a hash of the sources.
# Usage: push.sh ADDRESS:PORT NAME:TAG...
set -eu
registry=$1
shift
export REGISTRY_AUTH_FILE=login/auth.json
for image; do
  skopeo inspect --raw --cert-dir login "docker://$registry/$image" >/dev/null 2>&1 ||
    skopeo copy --retry-times 5 --preserve-digests --dest-cert-dir login "oci:images:${image%:*}" "docker://$registry/$image"
done
