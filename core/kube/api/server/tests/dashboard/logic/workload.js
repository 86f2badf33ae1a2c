import assert from 'node:assert/strict';
import { test } from 'node:test';
import { claim, node, scaler, service } from '../static/why/cluster.js';
import { workload } from '../static/why/workload.js';
import { Room } from '../static/room.js';

const metadata = { name: 'web', namespace: 'shop', generation: 1, creationTimestamp: '2026-01-01T00:00:00Z' };
const counts = (replicas, updatedReplicas, readyReplicas, more = {}) =>
  ({ observedGeneration: 1, replicas, updatedReplicas, readyReplicas, ...more });
const condition = (type, status, reason, message) => ({ conditions: [{ type, status, reason, message }] });

test('a workload says how far it is', () => {
  for (const [kind, spec, status, what] of [
    ['Deployment', { replicas: 3 }, counts(3, 3, 3), 'Ready'],
    ['Deployment', { replicas: 3 }, counts(4, 2, 3), 'Rolling out 2/3'],
    ['Deployment', { replicas: 3, paused: true }, counts(4, 2, 3), 'Paused'],
    ['Deployment', { replicas: 3 }, counts(3, 3, 1), '1 of 3 ready'],
    ['Deployment', { replicas: 3 }, counts(3, 3, 0), 'Not ready'],
    ['Deployment', { replicas: 0 }, counts(0, 0, 0), 'Scaled to zero'],
    ['Deployment', { replicas: 3 }, counts(4, 1, 3, condition('Progressing', 'False', 'ProgressDeadlineExceeded')), 'Rollout stuck'],
    ['Deployment', { replicas: 3 }, counts(0, 0, 0, condition('ReplicaFailure', 'True', 'FailedCreate', 'pods "x" is forbidden: exceeded quota: small, requested: pods=1')), 'Quota exceeded'],
    ['ReplicaSet', { replicas: 3 }, condition('ReplicaFailure', 'True', 'FailedCreate', 'Error creating: database space exceeded: delete what is not needed, or raise the quota'), 'Store full'],
    ['DaemonSet', {}, { observedGeneration: 1, desiredNumberScheduled: 2, numberReady: 2, updatedNumberScheduled: 2, currentNumberScheduled: 2 }, 'Ready'],
    ['Job', { completions: 4 }, { succeeded: 1, active: 2 }, '1 of 4 completed'],
    ['Job', {}, condition('Failed', 'True', 'BackoffLimitExceeded'), 'Failed'],
    ['CronJob', { schedule: '0 3 * * *' }, {}, '0 3 * * *'],
  ]) {
    assert.equal(workload(kind, { metadata, spec, status }).what, what, JSON.stringify([kind, spec, status]));
  }
});

test('nodes, services and claims say what is wrong', () => {
  const ready = (status, reason) => ({ metadata, status: condition('Ready', status, reason) });
  assert.equal(node(ready('True')).what, 'Ready');
  assert.equal(node(ready('Unknown', 'NodeStatusUnknown')).what, 'Unreachable');
  assert.equal(node({ ...ready('True'), spec: { unschedulable: true } }).what, 'Cordoned');
  assert.equal(node({ metadata }).what, 'Not ready');

  const web = { metadata, spec: { selector: { app: 'web' }, ports: [{ targetPort: 'http' }] } };
  const pod = (status) => ({ status: condition('Ready', status) });
  assert.equal(service(web, [], [{ ready: true }]).what, '1 ready');
  assert.equal(service(web, [], []).what, 'No matching pods');
  assert.equal(service(web, [pod('False')], []).what, 'No ready pods');
  assert.equal(service(web, [pod('True')], []).what, 'Target port not found');

  const pending = { metadata, status: { phase: 'Pending' } };
  assert.equal(claim(pending, [{ type: 'Warning', message: 'no class' }]).why, 'no class.');
  assert.equal(claim(pending, [{ type: 'Normal', reason: 'WaitForFirstConsumer' }]), undefined);
  assert.equal(claim({ metadata, status: { phase: 'Bound' } }, []), undefined);
});

test('an autoscaler says how far it may go, and when it sees nothing', () => {
  const of = (desiredReplicas, ...conditions) => {
    const status = { desiredReplicas, conditions: conditions.map(([type, value, message]) => ({ type, status: value, message })) };
    return scaler({ metadata, spec: { minReplicas: 2, maxReplicas: 10 }, status });
  };
  assert.equal(of(4, ['ScalingActive', 'True']).what, '2 to 10 pods');
  assert.equal(of(10, ['ScalingLimited', 'True']).what, 'At maxReplicas');
  assert.equal(of(0, ['ScalingActive', 'False', 'no metrics for pods']).why, 'no metrics for pods.');
});

test('pods take room from their first moment on a node to their last', () => {
  const pod = (phase, nodeName = 'a') => ({
    metadata, status: { phase }, spec: { nodeName, containers: [{ resources: { requests: { cpu: '1500m' } } }], initContainers: [{ resources: { requests: { cpu: '2' } } }] },
  });
  const nodes = ['a', 'b'].map((name) => ({ metadata: { name }, status: { allocatable: { cpu: '4' } } }));
  const room = new Room();
  room.change(undefined, pod('Running'));
  assert.equal(room.used('a', 'cpu'), 2);
  assert.deepEqual(room.most(pod('Pending'), 'cpu', nodes), { asked: 2, most: 4, node: 'b' });
  room.change(pod('Running'), pod('Succeeded'));
  assert.equal(room.used('a', 'cpu'), 0);
  assert.equal(room.used('a', 'pods'), 0);
});
