# A teacher's own rubric, for the compatibility fixtures. Add a check here for each new kind of check.
name: shop
checks:
  - { id: replicas, points: 1, get: deploy/web, expect: { spec.replicas: { anyOf: [1, { atLeast: 3 }] } } }
  - { id: rollout, points: 2, get: deploy/web, rollout: complete }
  - { id: data, points: 4, get: deploy/web, mounts: { /data: { claim: data } } }
  - { id: rights, points: 8, as: sa/web, can: 'get,list pods', cannot: [delete pods, list secrets] }
