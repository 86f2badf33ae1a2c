# Instances with a volume each. It needs the Secret `sharded`: see docs/control-plane/deployment.md.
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
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: sharded}
spec:
  replicas: 3
  serviceName: sharded-peers
  # By default, the second pod would wait until the first is ready, which waits for the second.
  podManagementPolicy: Parallel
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
          envFrom: [{secretRef: {name: sharded}}]
          env:
            - {name: QUORATE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            # Not the pod's name in DNS: after a restart, caches have its former address for a while.
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: QUORATE_ADDRESS, value: "$(POD_IP):7400"}
            - {name: QUORATE_SEEDS, value: "sharded-0.sharded-peers:7400,sharded-1.sharded-peers:7400,sharded-2.sharded-peers:7400"}
            - {name: QUORATE_SERVE_PROBES, value: "0.0.0.0:7480"}
            - {name: QUORATE_SERVE_METRICS, value: "0.0.0.0:7480"}
          ports: [{name: http, containerPort: 8000}, {name: probes, containerPort: 7480}]
          readinessProbe: {httpGet: {path: /readyz, port: probes}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /livez, port: probes}, timeoutSeconds: 5, failureThreshold: 6}
          # The pod serves until every node has taken it out of the Service.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: sharded}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: sharded}}}
