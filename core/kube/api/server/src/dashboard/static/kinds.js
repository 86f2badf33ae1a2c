// The kinds that the page displays.

/** By plural name: API path, kind, and whether it is namespaced. */
export const KINDS = {
  pods: ['api/v1', 'Pod', true],
  nodes: ['api/v1', 'Node', false],
  events: ['api/v1', 'Event', true],
  services: ['api/v1', 'Service', true],
  endpointslices: ['apis/discovery.k8s.io/v1', 'EndpointSlice', true],
  deployments: ['apis/apps/v1', 'Deployment', true],
  replicasets: ['apis/apps/v1', 'ReplicaSet', true],
  statefulsets: ['apis/apps/v1', 'StatefulSet', true],
  daemonsets: ['apis/apps/v1', 'DaemonSet', true],
  jobs: ['apis/batch/v1', 'Job', true],
  cronjobs: ['apis/batch/v1', 'CronJob', true],
  horizontalpodautoscalers: ['apis/autoscaling/v2', 'HorizontalPodAutoscaler', true],
  persistentvolumeclaims: ['api/v1', 'PersistentVolumeClaim', true],
  namespaces: ['api/v1', 'Namespace', false],
};

/** Kinds that create pods. */
export const WORKLOADS = ['deployments', 'statefulsets', 'daemonsets', 'jobs', 'cronjobs', 'replicasets'];
