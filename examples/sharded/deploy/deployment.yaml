# Instances without persistent volumes: if all stop, only the backups are left. They wait until you found
# the cluster or restore it. It needs the Secrets `sharded` and `sharded-backups`: see docs/control-plane/deployment.md.
apiVersion: v1
kind: Service
metadata: {name: sharded}
spec:
  selector: {app: sharded}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: sharded-peers}
spec:
  clusterIP: None
  # Instances have to find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: {app: sharded}
  ports: [{name: peers, port: 7400}]
---
# restore.yaml has these settings too.
apiVersion: v1
kind: ConfigMap
metadata: {name: sharded}
data:
  # Unlike seeds, a name never founds a cluster, which would be an empty one after a full stop.
  QUORATE_DNS: sharded-peers:7400
  QUORATE_LEAVE_ON_STOP: "true"
  QUORATE_SERVE_PROBES: 0.0.0.0:7480
  QUORATE_SERVE_METRICS: 0.0.0.0:7480
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: sharded}
spec:
  replicas: 3
  # A new pod runs, and has had time to copy the data, before an old one stops.
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  minReadySeconds: 5
  selector: {matchLabels: {app: sharded}}
  template:
    metadata: {labels: {app: sharded}}
    spec:
      # The hook's 5 s, and 46 s for the longest stop with the default limits.
      terminationGracePeriodSeconds: 60
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: sharded}}}
      containers:
        - name: sharded
          image: sharded:1
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          # Remove this for an image in a registry.
          imagePullPolicy: Never
          envFrom: [{configMapRef: {name: sharded}}, {secretRef: {name: sharded}}, {secretRef: {name: sharded-backups}}]
          env:
            - {name: QUORATE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: QUORATE_ADDRESS, value: "$(POD_IP):7400"}
          ports: [{name: http, containerPort: 8000}, {name: probes, containerPort: 7480}]
          readinessProbe: {httpGet: {path: /readyz, port: probes}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /livez, port: probes}, timeoutSeconds: 5, failureThreshold: 6}
          # The pod serves until every node has taken it out of the Service.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: sharded}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: sharded}}}
