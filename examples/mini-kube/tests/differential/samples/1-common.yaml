# Valid objects that set many fields. The tester changes each field in turn, so a field added here is tested.
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  labels: {app: web}
  annotations: {example.com/note: text}
  finalizers: [example.com/keep]
data: {mode: fast}
binaryData: {blob: AAEC}
immutable: true
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: owned
  ownerReferences: [{apiVersion: example.org/v1, kind: Owner, name: owner, uid: "1", controller: true}]
---
{apiVersion: v1, kind: Secret, metadata: {name: tls}, type: kubernetes.io/tls, data: {tls.crt: AAEC, tls.key: AAEC}}
---
apiVersion: v1
kind: Secret
metadata: {name: pull}
type: kubernetes.io/dockerconfigjson
data: {.dockerconfigjson: e30=}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: robot}
automountServiceAccountToken: false
imagePullSecrets: [{name: pull}]
---
{apiVersion: v1, kind: Namespace, metadata: {name: team, labels: {pod-security.kubernetes.io/enforce: baseline}}}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000, preemptionPolicy: Never}
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: sandbox}
handler: runsc
overhead: {podFixed: {cpu: 100m}}
scheduling: {nodeSelector: {sandbox: "yes"}}
---
apiVersion: v1
kind: Pod
metadata: {name: containers}
spec:
  schedulerName: nobody
  restartPolicy: Always
  terminationGracePeriodSeconds: 10
  activeDeadlineSeconds: 6000
  automountServiceAccountToken: false
  initContainers: [{name: sidecar, image: "proxy:1", restartPolicy: Always}]
  containers:
    - name: main
      image: web:1
      imagePullPolicy: IfNotPresent
      command: [serve]
      terminationMessagePolicy: File
      ports: [{name: http, containerPort: 8080, protocol: TCP}]
      envFrom: [{prefix: APP_, configMapRef: {name: settings}}]
      env:
        - {name: PLAIN, value: text}
        - {name: FIELD, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
        - {name: LIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
        - {name: SECRET, valueFrom: {secretKeyRef: {name: tls, key: tls.crt}}}
      resources: {requests: {cpu: "0.5", memory: 64Mi}, limits: {cpu: 1, memory: 1024Mi, example.com/gpu: 1}}
      readinessProbe:
        httpGet: {path: /, port: http, scheme: HTTP, httpHeaders: [{name: Accept, value: text}]}
        periodSeconds: 5
      livenessProbe: {tcpSocket: {port: 8080}, successThreshold: 1, terminationGracePeriodSeconds: 5}
      startupProbe: {grpc: {port: 9090}, failureThreshold: 30, initialDelaySeconds: 1}
      lifecycle: {postStart: {exec: {command: [warm]}}, preStop: {sleep: {seconds: 5}}}
      securityContext:
        runAsUser: 1000
        privileged: false
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
        seccompProfile: {type: Localhost, localhostProfile: web.json}
        appArmorProfile: {type: RuntimeDefault}
---
apiVersion: v1
kind: Pod
metadata: {name: volumes}
spec:
  schedulerName: nobody
  automountServiceAccountToken: false
  securityContext: {fsGroup: 2000, runAsGroup: 3000, supplementalGroups: [4000], fsGroupChangePolicy: Always}
  containers:
    - name: main
      image: web
      volumeMounts: [{name: scratch, mountPath: /tmp, subPath: part, mountPropagation: None}]
  volumes:
    - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
    - {name: settings, configMap: {name: settings, defaultMode: 256, items: [{key: mode, path: mode, mode: 256}]}}
    - {name: tls, secret: {secretName: tls}}
    - {name: host, hostPath: {path: /data, type: Directory}}
    - {name: claim, persistentVolumeClaim: {claimName: data}}
    - name: projected
      projected:
        sources:
          - serviceAccountToken: {path: token, audience: vault, expirationSeconds: 3600}
          - downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}
---
apiVersion: v1
kind: Pod
metadata: {name: placement, labels: {app: web}}
spec:
  schedulerName: nobody
  serviceAccountName: robot
  priorityClassName: high
  hostname: web
  subdomain: peers
  dnsPolicy: None
  dnsConfig: {nameservers: [192.0.2.53], searches: [example.com], options: [{name: ndots, value: "2"}]}
  hostAliases: [{ip: 192.0.2.1, hostnames: [db]}]
  readinessGates: [{conditionType: example.com/ready}]
  schedulingGates: [{name: example.com/quota}]
  nodeSelector: {disk: ssd}
  tolerations: [{key: busy, operator: Equal, value: "yes", effect: NoExecute, tolerationSeconds: 60}]
  topologySpreadConstraints:
    - {maxSkew: 1, minDomains: 2, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
       labelSelector: {matchLabels: {tier: front}}}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [a]}]}]
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm: {topologyKey: zone, namespaces: [team], labelSelector: {matchLabels: {app: web}}}
  containers: [{name: main, image: web}]
---
apiVersion: v1
kind: Pod
metadata: {name: host}
spec:
  schedulerName: nobody
  runtimeClassName: sandbox
  hostNetwork: true
  hostPID: true
  shareProcessNamespace: false
  os: {name: linux}
  containers: [{name: main, image: web, ports: [{containerPort: 9100, hostPort: 9100}]}]
---
apiVersion: v1
kind: PodTemplate
metadata: {name: common-elsewhere}
template:
  spec:
    securityContext: {sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]}
    containers: [{name: main, image: web}]
    volumes:
      - {name: nfs, nfs: {server: files, path: /export}}
      - {name: csi, csi: {driver: secrets.example.com}}
      - name: ephemeral
        ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  minReadySeconds: 5
  revisionHistoryLimit: 3
  progressDeadlineSeconds: 60
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
  selector: {matchLabels: {app: deployment}, matchExpressions: [{key: tier, operator: NotIn, values: [db]}]}
  template:
    metadata: {labels: {app: deployment}}
    spec: {restartPolicy: Always, serviceAccountName: robot, containers: [{name: main, image: web}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 0
  serviceName: peers
  podManagementPolicy: Parallel
  revisionHistoryLimit: 3
  ordinals: {start: 1}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: main, image: db, volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
    - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: logs}
spec:
  minReadySeconds: 1
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector: {matchLabels: {app: logs}}
  template: {metadata: {labels: {app: logs}}, spec: {containers: [{name: main, image: logs}]}}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: set}
spec:
  replicas: 0
  selector: {matchLabels: {app: set}}
  template: {metadata: {labels: {app: set}}, spec: {containers: [{name: main, image: web}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: work}
spec:
  suspend: true
  completions: 4
  parallelism: 2
  completionMode: Indexed
  backoffLimitPerIndex: 1
  maxFailedIndexes: 2
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 600
  podReplacementPolicy: Failed
  successPolicy: {rules: [{succeededIndexes: "0-1", succeededCount: 1}]}
  podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {containerName: main, operator: In, values: [42]}}]}
  template: {spec: {restartPolicy: Never, nodeSelector: {disk: ssd}, containers: [{name: main, image: work}]}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  schedule: 0 3 1 1 *
  timeZone: Europe/Paris
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 60
  successfulJobsHistoryLimit: 1
  jobTemplate: {spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: main, image: work}]}}}}
---
apiVersion: v1
kind: Service
metadata: {name: balanced}
spec:
  type: LoadBalancer
  selector: {app: web}
  externalTrafficPolicy: Local
  internalTrafficPolicy: Cluster
  externalIPs: [192.0.2.7]
  loadBalancerSourceRanges: [192.0.2.0/24]
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
  ports: [{name: http, port: 80, targetPort: http, protocol: TCP, appProtocol: http, nodePort: 30080}, {name: b, port: 81}]
---
apiVersion: v1
kind: Service
metadata: {name: peers}
spec: {clusterIP: None, selector: {app: db}, ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4], ports: [{port: 5432}]}
---
{apiVersion: v1, kind: Service, metadata: {name: alias}, spec: {type: ExternalName, externalName: db.example.com}}
---
apiVersion: v1
kind: Endpoints
metadata: {name: manual}
subsets: [{addresses: [{ip: 192.0.2.9, hostname: a}], ports: [{name: http, port: 80, protocol: TCP}]}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: slice}
addressType: IPv4
endpoints: [{addresses: [192.0.2.9], hostname: a, nodeName: node, conditions: {ready: true}}]
ports: [{name: http, port: 80, protocol: TCP}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  ingressClassName: edge
  tls: [{hosts: [web.example.com], secretName: tls}]
  defaultBackend: {service: {name: web, port: {name: http}}}
  rules:
    - host: web.example.com
      http: {paths: [{path: /shop, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: edge}
spec: {controller: example.com/edge, parameters: {apiGroup: example.com, kind: Edge, name: edge, scope: Cluster}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Ingress, Egress]
  ingress: [{from: [{namespaceSelector: {matchLabels: {team: a}}}], ports: [{port: 80, endPort: 90, protocol: TCP}]}]
  egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.0/28]}}]}]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast}
provisioner: example.com/disk
parameters: {tier: ssd}
reclaimPolicy: Retain
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: disk.example.com}
spec: {attachRequired: false, fsGroupPolicy: File, volumeLifecycleModes: [Persistent]}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: manual
  volumeMode: Filesystem
  local: {path: /disk}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: fast
  volumeMode: Filesystem
  selector: {matchLabels: {tier: ssd}}
  resources: {requests: {storage: 1Gi}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: absent}
  minReplicas: 1
  maxReplicas: 5
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}
    - {type: External, external: {metric: {name: queue}, target: {type: AverageValue, averageValue: "30"}}}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 60, selectPolicy: Min, policies: [{type: Pods, value: 1, periodSeconds: 60}]}
---
apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: {name: old}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: absent}, maxReplicas: 5, targetCPUUtilizationPercentage: 50}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: 50%, unhealthyPodEvictionPolicy: AlwaysAllow, selector: {matchLabels: {app: web}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader}
rules: [{apiGroups: [apps], resources: [deployments], resourceNames: [web], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: prober}
rules: [{nonResourceURLs: [/healthz], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
subjects: [{kind: ServiceAccount, name: robot, namespace: samples}, {kind: Group, name: developers}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: prober}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prober}
subjects: [{kind: ServiceAccount, name: robot, namespace: samples}]
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: leader}
spec: {holderIdentity: a, leaseDurationSeconds: 15, leaseTransitions: 1, renewTime: "2030-01-01T00:00:00.000000Z"}
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: started}
eventTime: "2030-01-01T00:00:00.000000Z"
reportingController: example.com/operator
reportingInstance: operator-1
action: Start
reason: Started
type: Normal
note: text
regarding: {kind: Pod, namespace: samples, name: web}
---
apiVersion: v1
kind: Node
metadata: {name: spare}
spec:
  unschedulable: true
  providerID: "example://1"
  podCIDR: 192.0.2.0/24
  # A controller would add the second, and only Quorate runs with controllers.
  taints: [{key: a, value: b, effect: NoSchedule}, {key: node.kubernetes.io/unschedulable, effect: NoSchedule}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: inject}
webhooks:
  - name: inject.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 5
    clientConfig: {service: {namespace: samples, name: inject, path: /mutate, port: 443}}
    matchConditions: [{name: named, expression: has(object.metadata.name)}]
    rules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments], scope: Namespaced}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: few}
spec:
  failurePolicy: Fail
  matchConstraints: {resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments]}]}
  variables: [{name: count, expression: object.spec.replicas}]
  validations: [{expression: variables.count < 5, messageExpression: "'too many'", reason: Invalid}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: few}
spec: {policyName: few, validationActions: [Deny]}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gadgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Gadget, plural: gadgets, singular: gadget, shortNames: [gd], categories: [toys]}
  versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}]
      selectableFields: [{jsonPath: .spec.colour}]
      subresources: {status: {}, scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [colour]
              x-kubernetes-validations: [{rule: self.size < 9, message: too large, fieldPath: .size}]
              properties:
                size: {type: integer, minimum: 0, default: 1}
                colour: {type: string, enum: [red, other]}
                serial: {type: string, pattern: "^[a-z]+$", maxLength: 9, x-kubernetes-validations: [{rule: self == oldSelf}]}
                since: {type: string, format: date-time}
                address: {type: string, format: ipv4}
                port: {x-kubernetes-int-or-string: true}
                tags: {type: array, x-kubernetes-list-type: set, items: {type: string}}
                extra: {type: object, x-kubernetes-preserve-unknown-fields: true}
                inner: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
                parts:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items: {type: object, required: [name], properties: {name: {type: string}}}
---
apiVersion: example.com/v1
kind: Gadget
metadata: {name: one}
spec:
  size: 2
  colour: red
  serial: abc
  since: "2030-01-01T00:00:00Z"
  address: 192.0.2.1
  port: http
  tags: [a]
  extra: {any: thing}
  inner: {apiVersion: v1, kind: ConfigMap, metadata: {name: inner}}
  parts: [{name: wheel}]
