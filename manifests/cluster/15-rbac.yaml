# Four ServiceAccounts with more and more rights in this namespace, and none outside it. To see those of one:
#   kubectl -n rbac auth can-i --list --as system:serviceaccount:rbac:editor
apiVersion: v1
kind: Namespace
metadata: { name: rbac }
---
apiVersion: v1
kind: ServiceAccount
metadata: { namespace: rbac, name: nobody }
---
apiVersion: v1
kind: ServiceAccount
metadata: { namespace: rbac, name: viewer }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { namespace: rbac, name: viewer }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view }
subjects: [{ kind: ServiceAccount, namespace: rbac, name: viewer }]
---
apiVersion: v1
kind: ServiceAccount
metadata: { namespace: rbac, name: editor }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { namespace: rbac, name: editor }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit }
subjects: [{ kind: ServiceAccount, namespace: rbac, name: editor }]
---
apiVersion: v1
kind: ServiceAccount
metadata: { namespace: rbac, name: admin }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { namespace: rbac, name: admin }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin }
subjects: [{ kind: ServiceAccount, namespace: rbac, name: admin }]
