apiVersion: batch/v1
kind: Job
metadata: { name: parts }
spec:
  completions: 3
  parallelism: 2
  completionMode: Indexed
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: work, image: "true:1" }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: bad }
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: work, image: "false:1" }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: held }
spec:
  suspend: true
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: work, image: "true:1" }]
