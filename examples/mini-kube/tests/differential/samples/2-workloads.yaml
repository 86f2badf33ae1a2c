# Pods, workloads and jobs, with the fields that the other samples lack.
---
apiVersion: v1
kind: PodTemplate
metadata: {name: cloud-volumes}
template:
  spec:
    containers: [{name: main, image: web}]
    volumes:
      - {name: gce, gcePersistentDisk: {pdName: disk, partition: 1}}
      - {name: aws, awsElasticBlockStore: {volumeID: disk, partition: 1}}
      - {name: cinder, cinder: {volumeID: disk, secretRef: {name: key}}}
      - {name: share, azureFile: {secretName: key, shareName: share}}
      - {name: azure, azureDisk: {diskName: disk, diskURI: /subscriptions/disk, kind: Managed, cachingMode: None}}
      - {name: vsphere, vsphereVolume: {volumePath: disk}}
      - {name: photon, photonPersistentDisk: {pdID: disk}}
      - {name: portworx, portworxVolume: {volumeID: disk}}
      - {name: scale, scaleIO: {gateway: gate, system: one, volumeName: disk, secretRef: {name: key}}}
      - {name: storageos, storageos: {volumeName: disk, volumeNamespace: team, secretRef: {name: key}}}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: network-volumes}
template:
  spec:
    containers: [{name: main, image: web}]
    volumes:
      - {name: git, gitRepo: {repository: source, directory: src}}
      - name: iscsi
        iscsi: {targetPortal: "192.0.2.1:3260", iqn: "iqn.2001-04.com.example:disk", lun: 1, chapAuthSession: true,
                secretRef: {name: key}, initiatorName: eui.0123456789abcdef}
      - {name: gluster, glusterfs: {endpoints: peers, path: disk}}
      - {name: flocker, flocker: {datasetName: disk}}
      - {name: rbd, rbd: {monitors: [one], image: disk}}
      - {name: ceph, cephfs: {monitors: [one]}}
      - {name: quobyte, quobyte: {registry: "one:7861,two:7861", volume: disk, tenant: team}}
      - {name: fc, fc: {targetWWNs: ["500a0982991b8dc5"], lun: 1}}
      - {name: flex, flexVolume: {driver: example.com/disk, options: {size: large}}}
      - {name: csi, csi: {driver: secrets.example.com, nodePublishSecretRef: {name: key}}}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: files}
template:
  spec:
    containers:
      - name: main
        image: web
        securityContext: {privileged: true}
        volumeDevices: [{name: block, devicePath: /dev/block}]
        volumeMounts:
          - {name: pod, mountPath: /pod, readOnly: true, recursiveReadOnly: Enabled, subPathExpr: $(NAME)}
          - {name: all, mountPath: /all, mountPropagation: Bidirectional}
    volumes:
      - name: pod
        downwardAPI:
          defaultMode: 256
          items:
            - {path: app, mode: 256, fieldRef: {fieldPath: "metadata.labels['app']"}}
            - {path: cpu, resourceFieldRef: {containerName: main, resource: limits.cpu, divisor: 1m}}
      - name: all
        projected:
          defaultMode: 256
          sources:
            - secret: {name: tls, items: [{key: tls.crt, path: other}]}
            - configMap: {name: settings, items: [{key: mode, path: mode}]}
      - name: block
        ephemeral:
          volumeClaimTemplate:
            metadata: {labels: {app: web}, annotations: {note: text}}
            spec: {volumeMode: Block, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: security}
template:
  metadata:
    labels: {app: web}
    annotations:
      container.apparmor.security.beta.kubernetes.io/main: localhost/web
      seccomp.security.alpha.kubernetes.io/pod: runtime/default
      container.seccomp.security.alpha.kubernetes.io/main: localhost/web.json
      controller.kubernetes.io/pod-deletion-cost: "5"
  spec:
    os: {name: linux}
    hostUsers: false
    hostNetwork: false
    hostPID: false
    hostIPC: false
    nodeName: one
    priorityClassName: high
    runtimeClassName: sandbox
    preemptionPolicy: Never
    serviceAccount: robot
    terminationGracePeriodSeconds: 10
    imagePullSecrets: [{name: registry}]
    overhead: {cpu: 100m}
    securityContext:
      runAsUser: 1000
      supplementalGroupsPolicy: Strict
      seLinuxChangePolicy: Recursive
      seLinuxOptions: {level: s0}
      seccompProfile: {type: RuntimeDefault}
      appArmorProfile: {type: Unconfined}
      sysctls: [{name: net.core.somaxconn, value: "1024"}, {name: kernel/shmmax, value: "1024"}]
    containers:
      - name: main
        image: web
        securityContext:
          runAsGroup: 1000
          procMount: Unmasked
          allowPrivilegeEscalation: true
          capabilities: {add: [CAP_SYS_ADMIN]}
          appArmorProfile: {type: Localhost, localhostProfile: web}
          seccompProfile: {type: Localhost, localhostProfile: web.json}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: windows}
template:
  spec:
    os: {name: windows}
    hostNetwork: true
    hostPID: false
    securityContext: {windowsOptions: {hostProcess: true, runAsUserName: 'NT AUTHORITY\SYSTEM'}}
    initContainers: [{name: setup, image: setup}]
    containers:
      - name: main
        image: web
        ports: [{containerPort: 80, hostPort: 80}]
        securityContext: {windowsOptions: {hostProcess: true, gmsaCredentialSpecName: web, gmsaCredentialSpec: text}}
---
apiVersion: v1
kind: Pod
metadata: {name: resources}
spec:
  schedulerName: nobody
  automountServiceAccountToken: false
  restartPolicy: OnFailure
  resourceClaims: [{name: gpu, resourceClaimName: gpu}, {name: nic, resourceClaimTemplateName: nic}]
  initContainers:
    - {name: setup, image: setup, resources: {limits: {cpu: 500m}}}
    - name: sidecar
      image: proxy
      restartPolicy: Always
      ports: [{containerPort: 81, hostPort: 81, hostIP: 192.0.2.1}]
      resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]
      lifecycle: {preStop: {httpGet: {port: 81}}}
      readinessProbe: {exec: {command: [check]}, timeoutSeconds: 2}
  containers:
    - name: main
      image: web
      resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
      envFrom: [{secretRef: {name: tls}}]
      env: [{name: MODE, valueFrom: {configMapKeyRef: {name: settings, key: mode, optional: true}}}]
      resources:
        claims: [{name: gpu, request: large}, {name: nic}]
        limits: {memory: 1Gi, hugepages-2Mi: 4Mi, example.com/gpu: 1}
        requests: {ephemeral-storage: 1Gi, example.com/gpu: 1}
---
apiVersion: v1
kind: Pod
metadata: {name: shared-resources}
spec:
  schedulerName: nobody
  automountServiceAccountToken: false
  resources: {limits: {cpu: 2, memory: 1Gi}, requests: {cpu: 1}}
  initContainers: [{name: sidecar, image: proxy, restartPolicy: Always, resources: {requests: {memory: 64Mi}}}]
  containers: [{name: main, image: web, resources: {limits: {cpu: 2, hugepages-2Mi: 4Mi}, requests: {cpu: 1, memory: 64Mi}}}]
---
apiVersion: v1
kind: Pod
metadata:
  name: label-keys
  labels: {app: web, version: one, tenant: shop}
  annotations: {container.apparmor.security.beta.kubernetes.io/main: runtime/default}
spec:
  schedulerName: nobody
  automountServiceAccountToken: false
  schedulingGates: [{name: example.com/quota}]
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, nodeAffinityPolicy: Ignore,
       matchLabelKeys: [version], labelSelector: {matchLabels: {app: web}}}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchFields: [{key: metadata.name, operator: In, values: [one]}]
            matchExpressions: [{key: cores, operator: Gt, values: ["4"]}]
      preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 1, preference: {matchExpressions: [{key: disk, operator: NotIn, values: [slow]}]}}
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: zone
          matchLabelKeys: [version]
          mismatchLabelKeys: [tenant]
          labelSelector: {matchExpressions: [{key: app, operator: In, values: [db]}]}
          namespaceSelector: {matchExpressions: [{key: team, operator: Exists}]}
  containers: [{name: main, image: web}]
---
apiVersion: v1
kind: ReplicationController
metadata: {name: legacy}
spec:
  replicas: 0
  minReadySeconds: 1
  selector: {app: legacy}
  template: {metadata: {labels: {app: legacy}}, spec: {restartPolicy: Always, containers: [{name: main, image: web}]}}
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: history}
revision: 1
data: {spec: {replicas: 1}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: surge}
spec:
  revisionHistoryLimit: 1
  updateStrategy: {rollingUpdate: {maxSurge: 10%, maxUnavailable: 0%}}
  selector: {matchExpressions: [{key: app, operator: In, values: [surge]}]}
  template:
    metadata: {labels: {app: surge}}
    spec: {restartPolicy: Always, nodeSelector: {disk: none}, containers: [{name: main, image: logs}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: on-delete}
spec:
  replicas: 0
  minReadySeconds: 1
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: on-delete}}
  template:
    metadata: {labels: {app: on-delete}}
    spec:
      restartPolicy: Always
      hostname: db
      volumes: [{name: data, emptyDir: {}}, {name: host, hostPath: {path: /data}}]
      containers: [{name: main, image: db, volumeDevices: [{name: data, devicePath: /dev/data}]}]
  volumeClaimTemplates:
    - metadata: {name: data, labels: {app: db}}
      spec: {volumeMode: Block, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: manual}
spec:
  managedBy: example.com/queue
  manualSelector: true
  selector: {matchLabels: {app: manual}}
  completions: 2
  backoffLimit: 1
  podFailurePolicy:
    rules:
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
      - {action: Count, onExitCodes: {operator: NotIn, values: [1, 2]}}
  template: {metadata: {labels: {app: manual}}, spec: {restartPolicy: Never, containers: [{name: main, image: work}]}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: indexed}
spec:
  schedule: "@every 1h30m"
  suspend: true
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata: {labels: {app: indexed}}
    spec:
      completionMode: Indexed
      completions: 2
      backoffLimitPerIndex: 1
      manualSelector: false
      podFailurePolicy: {rules: [{action: FailIndex, onPodConditions: [{type: ConfigIssue}]}]}
      template: {spec: {restartPolicy: Never, containers: [{name: main, image: work}]}}
