# Checks each pull request of an application that has its programs in images/NAME/Dockerfile and its manifests in deploy/.
# Copy this file to .github/workflows/check.yaml of its repository.
name: Check
on: pull_request
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - name: Build the images
        run: for folder in images/*/; do docker build --tag "$(basename "$folder")" "$folder"; done
      # For this run alone: GitHub's machines have kind and kubectl, and need no access to a cluster of yours.
      - name: Start a cluster
        run: kind create cluster
      # Finds mistakes in the YAML, and kinds that do not exist.
      - name: Lint the manifests
        run: kubectl create --dry-run=client --output=name --filename=deploy
      # Finds misspelt fields, forbidden values, and whatever else the API server would refuse.
      - name: Try the manifests
        run: kubectl apply --dry-run=server --filename=deploy
