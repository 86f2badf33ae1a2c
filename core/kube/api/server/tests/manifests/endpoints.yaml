apiVersion: v1
kind: Service
metadata: { name: outside }
spec:
  ports: [{ port: 5432 }]
---
apiVersion: v1
kind: Endpoints
metadata: { name: outside }
subsets:
  - addresses: [{ ip: 10.9.0.1 }]
    ports: [{ port: 5432 }]
