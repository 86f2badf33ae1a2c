apiVersion: v1
kind: ConfigMap
metadata:
  name: unknown
dataa:
  colour: green
