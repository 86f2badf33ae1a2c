# Further valid objects of kinds other than pods and workloads.
---
{apiVersion: v1, kind: Secret, metadata: {name: ssh}, type: kubernetes.io/ssh-auth, data: {ssh-privatekey: AAEC}, immutable: true}
---
{apiVersion: v1, kind: Secret, metadata: {name: login}, type: kubernetes.io/basic-auth, stringData: {username: ada}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: mounting}, secrets: [{name: ssh, namespace: other, kind: Secret}]}
---
{apiVersion: v1, kind: Namespace, metadata: {name: finalized}, spec: {finalizers: [example.com/keep]}}
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: tolerant}
handler: runsc
overhead: {podFixed: {memory: 1Mi, example.com/gpu: "1", hugepages-2Mi: 2Mi}}
scheduling:
  tolerations: [{key: busy, operator: Equal, value: "yes", effect: NoExecute, tolerationSeconds: 60}, {operator: Exists}]
---
apiVersion: v1
kind: Service
metadata: {name: classed}
spec:
  type: LoadBalancer
  loadBalancerClass: example.com/edge
  allocateLoadBalancerNodePorts: false
  externalTrafficPolicy: Local
  healthCheckNodePort: 30190
  trafficDistribution: PreferClose
  ports: [{name: dns, port: 53, protocol: UDP, targetPort: 5353}]
---
apiVersion: v1
kind: Service
metadata: {name: opened}
spec:
  type: NodePort
  ipFamilyPolicy: SingleStack
  ports: [{name: a, port: 53, protocol: UDP, nodePort: 30191}, {name: b, port: 53, protocol: TCP, nodePort: 30191}]
---
{apiVersion: v1, kind: Service, metadata: {name: bare}, spec: {clusterIP: None, clusterIPs: [None]}}
---
apiVersion: v1
kind: Endpoints
metadata: {name: starting}
subsets:
  - notReadyAddresses: [{ip: 192.0.2.9, nodeName: node, targetRef: {kind: Pod, name: web}}]
    ports: [{name: a, port: 80, appProtocol: http}, {name: b, port: 81}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: hinted}
addressType: IPv6
endpoints:
  - addresses: ["2001:db8::1"]
    zone: a
    deprecatedTopology: {rack: a}
    hints: {forZones: [{name: a}], forNodes: [{name: node}]}
ports: [{port: 80, appProtocol: http}]
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: named}, addressType: FQDN, endpoints: [{addresses: [db.example.com]}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: wild, annotations: {kubernetes.io/ingress.class: edge}}
spec:
  ingressClassName: edge
  tls: [{hosts: ["*.example.com"]}]
  rules:
    - host: "*.example.com"
      http:
        paths: [{path: /a, pathType: ImplementationSpecific, backend: {resource: {apiGroup: example.com, kind: Bucket, name: a}}}]
status: {loadBalancer: {ingress: [{ip: 192.0.2.1, hostname: a.example.com}]}}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: local}
spec: {controller: example.com/edge, parameters: {kind: ConfigMap, name: edge, scope: Namespace, namespace: team}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: named}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [web]}]}
  egress: [{to: [{podSelector: {matchExpressions: [{key: db, operator: Exists}]}}], ports: [{port: http}]}]
---
apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: {name: further}
spec: {cidrs: [10.200.0.0/24, "2001:db8::/112"]}
---
apiVersion: networking.k8s.io/v1
kind: IPAddress
metadata: {name: 198.51.100.7}
spec: {parentRef: {group: example.com, resource: gateways, namespace: team, name: edge}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: zoned}
provisioner: example.com/disk
mountOptions: [ro]
allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [a]}]}]
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: gold}, driverName: disk.example.com, parameters: {iops: "500"}}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: tokens.example.com}
spec:
  podInfoOnMount: true
  storageCapacity: true
  requiresRepublish: true
  seLinuxMount: true
  nodeAllocatableUpdatePeriodSeconds: 60
  tokenRequests: [{audience: vault, expirationSeconds: 3600}]
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: drivers}
spec: {drivers: [{name: disk.example.com, nodeID: one, topologyKeys: [example.com/zone], allocatable: {count: 8}}]}
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: {name: free}
storageClassName: fast
capacity: 1Gi
maximumVolumeSize: 1Gi
nodeTopology: {matchLabels: {zone: a}}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: attached}
spec: {attacher: disk.example.com, nodeName: node, source: {persistentVolumeName: disk}}
status: {attached: true, attachmentMetadata: {a: b}, attachError: {message: failed}}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: inline}
spec:
  attacher: disk.example.com
  nodeName: node
  source: {inlineVolumeSpec: {accessModes: [ReadWriteOnce], csi: {driver: disk.example.com, volumeHandle: one}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: driven}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOncePod]
  volumeAttributesClassName: gold
  claimRef: {namespace: team, name: data}
  csi:
    driver: disk.example.com
    volumeHandle: one
    nodePublishSecretRef: {name: a, namespace: team}
    nodeStageSecretRef: {name: a, namespace: team}
    nodeExpandSecretRef: {name: a, namespace: team}
    controllerExpandSecretRef: {name: a, namespace: team}
    controllerPublishSecretRef: {name: a, namespace: team}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: hosted}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /data, type: Directory}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: size, operator: Gt, values: ["1"]}]
          matchFields: [{key: metadata.name, operator: In, values: [node]}]
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: nfs}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], nfs: {server: files, path: /export}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: restored}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: fast
  volumeAttributesClassName: gold
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: a}
  resources: {requests: {storage: 1Gi}, limits: {storage: 2Gi}}
status: {phase: Pending, capacity: {storage: 1Gi}, allocatedResources: {storage: 1Gi}, allocatedResourceStatuses: {storage: NodeResizePending}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: populated}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: fast
  volumeName: absent
  dataSourceRef: {apiGroup: example.com, kind: Backup, name: a}
  resources: {requests: {storage: 1Gi}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: metrics}
spec:
  scaleTargetRef: {apiVersion: v1, kind: ReplicationController, name: absent}
  maxReplicas: 5
  metrics:
    - {type: Pods, pods: {metric: {name: load, selector: {matchLabels: {a: b}}}, target: {type: AverageValue, averageValue: "1"}}}
    - type: Object
      object: {describedObject: {apiVersion: v1, kind: Service, name: web}, metric: {name: load}, target: {type: Value, value: "1"}}
    - {type: ContainerResource, containerResource: {name: cpu, container: main, target: {type: AverageValue, averageValue: "1"}}}
  behavior: {scaleUp: {stabilizationWindowSeconds: 60}}
status: {currentReplicas: 1, desiredReplicas: 1}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: few}
spec: {maxUnavailable: 1, selector: {matchExpressions: [{key: app, operator: NotIn, values: [web]}]}}
status:
  {disruptionsAllowed: 1, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1,
   conditions: [{type: DisruptionAllowed, status: "True", reason: Enough, message: a, observedGeneration: 1, lastTransitionTime: "2030-01-01T00:00:00Z"}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: gathered}
aggregationRule: {clusterRoleSelectors: [{matchLabels: {example.com/gather: "true"}}]}
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: coordinated}
spec: {holderIdentity: a, strategy: OldestEmulationVersion, preferredHolder: b}
---
apiVersion: v1
kind: Event
metadata: {name: legacy}
involvedObject: {kind: Pod, namespace: samples, name: web}
reason: Started
message: text
type: Normal
count: 1
---
apiVersion: v1
kind: Event
metadata: {name: timed}
involvedObject: {kind: Pod, namespace: samples, name: web}
eventTime: "2030-01-01T00:00:00.000000Z"
reportingComponent: example.com/operator
reportingInstance: one
action: Start
reason: Started
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: repeated}
eventTime: "2030-01-01T00:00:00.000000Z"
reportingController: example.com/operator
reportingInstance: one
action: Start
reason: Started
type: Warning
regarding: {kind: Pod, namespace: samples, name: web}
related: {kind: Node, name: node}
series: {count: 2, lastObservedTime: "2030-01-01T00:00:00.000000Z"}
---
apiVersion: v1
kind: Node
metadata: {name: dual}
spec: {podCIDRs: [192.0.2.0/24, "2001:db8::/64"]}
status: {capacity: {cpu: "2", pods: "10", example.com/gpu: "1"}, addresses: [{type: InternalIP, address: 192.0.2.1}]}
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: asked}
spec: {signerName: example.com/signer, usages: [client auth], expirationSeconds: 3600, request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlISU1IQUNBUUF3RGpFTU1Bb0dBMVVFQXd3RFlXUmhNRmt3RXdZSEtvWkl6ajBDQVFZSUtvWkl6ajBEQVFjRApRZ0FFWW5IK1czN3FReVlXVndaOXorQk5Kc2trMWhPR0hPZ00wak94am1ucnQ2Z2lCZWFSNUovVVNzaWtQNmNPCmZBMm9CNGRGR0s1Uk5Vbi9wYmx5YVFpTXRhQUFNQW9HQ0NxR1NNNDlCQU1DQTBnQU1FVUNJUURlK01OaXpDbXQKQ3Y1WHJUVDRtRU9DNGZKSURlT2JXWHFraGU2dXJ6dkJ4UUlnVi9tUmJRQzhmOWN3bllLRTV4N1J4Nk1nczZhYQpqZFRWeGZTQWVWcEJoQUU9Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: check}
webhooks:
  - name: check.example.com
    admissionReviewVersions: [v1, v2]
    sideEffects: NoneOnDryRun
    matchPolicy: Exact
    clientConfig: {url: "https://127.0.0.1:1/check"}
    namespaceSelector: {matchLabels: {team: a}}
    objectSelector: {matchExpressions: [{key: app, operator: Exists}]}
    rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: ["*", "pods/*", "*/scale"]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: audited}
spec:
  paramKind: {apiVersion: example.com/v1, kind: Limit}
  matchConstraints:
    matchPolicy: Exact
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments], resourceNames: [web]}]
  matchConditions: [{name: always, expression: "true"}]
  validations: [{expression: "true", message: text}]
  auditAnnotations: [{key: note, valueExpression: "'text'"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: audited}
spec:
  policyName: audited
  validationActions: [Warn, Audit]
  paramRef: {name: limit, namespace: team, parameterNotFoundAction: Deny}
  matchResources:
    objectSelector: {matchLabels: {app: web}}
    excludeResourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments]}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.things.example.com}
spec:
  {group: things.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 10, insecureSkipTLSVerify: true,
   service: {namespace: team, name: things, port: 443}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: nobody}
spec:
  matchingPrecedence: 9000
  priorityLevelConfiguration: {name: slow}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects:
        - {kind: User, user: {name: nobody}}
        - {kind: Group, group: {name: nobody}}
        - {kind: ServiceAccount, serviceAccount: {namespace: nowhere, name: nobody}}
      resourceRules: [{verbs: [get], apiGroups: [apps], resources: [deployments], namespaces: [nowhere], clusterScope: false}]
      nonResourceRules: [{verbs: [get], nonResourceURLs: [/nowhere/*]}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: slow}
spec:
  type: Limited
  limited:
    {nominalConcurrencyShares: 1, lendablePercent: 10, borrowingLimitPercent: 10,
     limitResponse: {type: Queue, queuing: {queues: 8, handSize: 2, queueLengthLimit: 10}}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu}
spec:
  selectors: [{cel: {expression: device.driver == 'gpu.example.com'}}]
  config: [{opaque: {driver: gpu.example.com, parameters: {mode: shared}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: gpu}
spec:
  devices:
    requests:
      - {name: one, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 2, selectors: [{cel: {expression: "true"}}]}}
      - {name: any, firstAvailable: [{name: all, deviceClassName: gpu, allocationMode: All}]}
    constraints: [{requests: [one, any/all], matchAttribute: example.com/numa}]
    config: [{requests: [one], opaque: {driver: gpu.example.com, parameters: {mode: shared}}}]
status:
  allocation: {devices: {results: [{request: one, driver: gpu.example.com, pool: node, device: first}]}}
  reservedFor: [{resource: pods, name: web, uid: "1"}]
  devices: [{driver: gpu.example.com, pool: node, device: first}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu}
spec:
  metadata: {labels: {app: web}}
  spec: {devices: {requests: [{name: one, exactly: {deviceClassName: gpu}}]}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: gpus}
spec:
  driver: gpu.example.com
  nodeName: node
  pool: {name: rack/node, generation: 1, resourceSliceCount: 1}
  devices:
    - name: first
      attributes: {model: {string: a}, example.com/numa: {int: 1}, firmware: {version: 1.2.3}}
      capacity: {memory: {value: 1Gi}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: shared}
spec:
  driver: gpu.example.com
  nodeSelector: {nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: Exists}]}]}
  pool: {name: rack, generation: 1, resourceSliceCount: 1}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {kind: Widget, listKind: Widgets, plural: widgets}
  versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns: [{name: Age, type: date, format: date-time, priority: 1, jsonPath: .spec.since}]
      subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size, labelSelectorPath: .status.of}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            metadata: {type: object, properties: {name: {type: string, maxLength: 9}}}
            spec:
              type: object
              oneOf: [{required: [size]}, {required: [none], properties: {none: {enum: [true]}}}]
              properties:
                size: {type: integer, multipleOf: 2}
                none: {type: boolean, nullable: true}
                port: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
                host: {type: string, anyOf: [{format: ipv6}, {format: hostname}]}
                wait: {type: string, format: duration}
                link: {type: string, format: uri}
                notes: {type: object, maxProperties: 2, x-kubernetes-map-type: atomic, additionalProperties: {type: string, minLength: 1}}
                limits: {type: object, default: {most: 1}, properties: {most: {type: integer, maximum: 5}}}
    - {name: v2, served: true, storage: false, deprecated: true, deprecationWarning: old, schema: {openAPIV3Schema: {type: object}}}
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: one}
spec: {size: 2, port: 80, host: a.example.com, wait: 5m, link: "https://example.com", notes: {example.com/a: text}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: hooks.example.k8s.io, annotations: {api-approved.kubernetes.io: "https://example.com/1"}}
spec:
  group: example.k8s.io
  scope: Cluster
  names: {kind: Hook, plural: hooks}
  conversion:
    strategy: Webhook
    webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: team, name: convert, path: /convert}}}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
# These two come last, because they change or refuse the objects of their namespace.
apiVersion: v1
kind: LimitRange
metadata: {name: wide}
spec:
  limits:
    - {type: Pod, min: {memory: 1Mi}, max: {memory: 1Gi}}
    - {type: PersistentVolumeClaim, max: {storage: 10Gi}}
    - {type: Container, default: {example.com/gpu: "1", cpu: "1"}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: selected}
spec:
  hard: {pods: "10", requests.memory: 1Gi, limits.memory: 2Gi, count/jobs.batch: "5"}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: [high]}, {scopeName: NotBestEffort, operator: Exists}]
status: {hard: {pods: "10"}, used: {pods: "1"}}
