apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  labels: { app: shop }
data:
  colour: blue
  size: large
---
apiVersion: v1
kind: Service
metadata:
  name: shop
  labels: { app: shop }
spec:
  selector: { app: shop }
  ports:
    - port: 80
      targetPort: 8080
---
apiVersion: v1
kind: Secret
metadata:
  name: key
  labels: { app: shop }
stringData:
  password: hunter2
---
apiVersion: v1
kind: Pod
metadata:
  name: shop
  labels: { app: shop }
spec:
  containers:
    - name: shop
      image: shop:1
