# yaml-language-server: $schema=../lab/inventory/schema.json
# The lab in an AWS Academy Learner Lab. Press "Start Lab", and copy "AWS Details > AWS CLI" into ~/.aws/credentials.
# It takes about 0.15 USD an hour from the budget while it runs (docs/guides/ec2.md).
#   andamio up --inventory academy
lab: academy
provider: ec2
source: upstream
ec2:
  region: us-east-1 # or us-west-2; Academy denies all others
  academy: true # refuse what Academy would terminate, such as a tenth instance
hosts:
  cp: { groups: [control-plane], type: t3.medium }
  worker[1:3]: { groups: [workers], type: t3.small }
  nfs: { groups: [storage, registry], type: t3.micro }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
