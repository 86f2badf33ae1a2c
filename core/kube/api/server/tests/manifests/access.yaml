apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maps
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [example.com]
  resources: [maps]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maps
  namespace: shop
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: maps
subjects:
- kind: ServiceAccount
  name: robot
  namespace: shop
