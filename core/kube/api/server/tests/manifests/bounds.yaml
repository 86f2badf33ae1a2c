apiVersion: v1
kind: LimitRange
metadata: { name: bounds }
spec:
  limits:
    - type: Container
      default: { cpu: 500m }
      defaultRequest: { cpu: 100m }
      max: { cpu: "1" }
