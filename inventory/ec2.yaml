# yaml-language-server: $schema=../lab/inventory/schema.json
# Five instances on AWS. The lab needs AWS credentials, and costs about 0.16 USD an hour while it exists. `down` removes
# everything and checks that nothing is left (docs/guides/ec2.md).
#   andamio up --inventory ec2 --check
lab: lab
provider: ec2
source: upstream # packages and images come from pkgs.k8s.io, download.docker.com, registry.k8s.io and ghcr.io
ec2:
  region: eu-west-1
  # operators: 203.0.113.7/32   network that may reach SSH and the API; default: the current address of this machine
  # clients: 203.0.113.0/24     network that may use the lab's applications; default: operators
  # network: 10.60.0.0/24       the lab gets its own network; default: the default network of the region
  # subnet: subnet-0123abcd     an existing subnet of yours
hosts:
  # AWS's free plan does not allow t3.medium.
  cp: { groups: [control-plane], type: t3.medium, otherTypes: [c7i-flex.large, m7i-flex.large] }
  worker[1:3]: { groups: [workers], type: t3.small }
  nfs: { groups: [storage, registry], type: t3.micro }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
