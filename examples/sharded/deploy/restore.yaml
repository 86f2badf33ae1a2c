# Restores the backup that the ConfigMap `sharded-restore` names, and runs as an instance, which the waiting pods
# of deployment.yaml join. Delete it once they are ready: see docs/control-plane/deployment.md.
apiVersion: v1
kind: Pod
metadata: {name: sharded-restore, labels: {app: sharded}}
spec:
  # A second restore would discard what was written since the first.
  restartPolicy: Never
  terminationGracePeriodSeconds: 60
  securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  initContainers:
    - name: restore
      image: sharded:1
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      imagePullPolicy: Never
      args: [restore, $(BACKUP), --yes]
      envFrom: [{configMapRef: {name: sharded}}, {secretRef: {name: sharded}}, {secretRef: {name: sharded-backups}}]
      env:
        - {name: BACKUP, valueFrom: {configMapKeyRef: {name: sharded-restore, key: backup}}}
        - {name: QUORATE_NAME, value: sharded-restore}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: QUORATE_ADDRESS, value: "$(POD_IP):7400"}
      volumeMounts: [{name: data, mountPath: /data}]
  containers:
    - name: sharded
      image: sharded:1
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      imagePullPolicy: Never
      envFrom: [{configMapRef: {name: sharded}}, {secretRef: {name: sharded}}, {secretRef: {name: sharded-backups}}]
      env:
        - {name: QUORATE_NAME, value: sharded-restore}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: QUORATE_ADDRESS, value: "$(POD_IP):7400"}
      ports: [{name: http, containerPort: 8000}, {name: probes, containerPort: 7480}]
      readinessProbe: {httpGet: {path: /readyz, port: probes}, periodSeconds: 2, timeoutSeconds: 5}
      lifecycle: {preStop: {sleep: {seconds: 5}}}
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, emptyDir: {}}]
