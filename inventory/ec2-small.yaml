# yaml-language-server: $schema=../lab/inventory/schema.json
# Two instances on AWS for a new account: they have 4 vCPUs in all, and types that the free plan allows. The lab costs
# about 0.12 USD an hour while it exists (docs/guides/ec2.md).
#   andamio up --inventory ec2-small --check
lab: ec2-small
provider: ec2
source: upstream
ec2:
  region: eu-north-1 # a new account may allow only one region: this one in Europe, otherwise us-east-2 or ap-southeast-2
hosts:
  cp: { groups: [control-plane, workers], type: c7i-flex.large, otherTypes: [m7i-flex.large] }
  nfs: { groups: [storage, registry], type: t3.small }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
