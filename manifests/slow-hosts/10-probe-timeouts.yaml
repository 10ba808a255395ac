# A busy local host needs seconds to start a probe's command, and the kubelet has no setting for that. So each probe of a
# new pod gets at least 10 s. A pod's probes are immutable, so an update keeps what the pod got when it was created.
<% const seconds = 10 -%>
<% const patches = ['containers', 'initContainers'].flatMap(list => ['startupProbe', 'readinessProbe', 'livenessProbe'].map(probe =>
  `object.spec.?${list}.orValue([]).transformList(index, container,`
  + ` container.?${probe}.?timeoutSeconds.orValue(${seconds}) < ${seconds}`
  + ` && (oldObject == null || oldObject.spec.${list}[index].?${probe}.?timeoutSeconds.orValue(0) == ${seconds}),`
  + ` JSONPatch{op: 'add', path: '/spec/${list}/' + string(index) + '/${probe}/timeoutSeconds', value: ${seconds}})`)) -%>
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: probe-timeouts
spec:
  failurePolicy: Ignore
  # A webhook may add a sidecar.
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods]
  matchConditions:
    # The kubelet runs a static pod from its file.
    - name: not-a-mirror-pod
      expression: "!('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))"
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          <%= patches.join(' + ') %>
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: probe-timeouts
spec:
  policyName: probe-timeouts
