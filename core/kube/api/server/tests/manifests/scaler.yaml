apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: { name: older }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web }
  maxReplicas: 4
  targetCPUUtilizationPercentage: 60
