# These come last, because they change or refuse the pods of their namespace.
apiVersion: v1
kind: LimitRange
metadata: {name: limits}
spec: {limits: [{type: Container, min: {cpu: 10m}, max: {cpu: 2}, defaultRequest: {cpu: 100m}, maxLimitRequestRatio: {cpu: 20}}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec: {hard: {pods: 10, requests.cpu: 4}, scopes: [NotTerminating]}
