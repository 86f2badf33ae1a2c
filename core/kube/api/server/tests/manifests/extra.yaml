apiVersion: v1
kind: ConfigMap
metadata:
  name: extra
  labels: { app: shop }
