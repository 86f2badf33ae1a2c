// Why a pod is not well: for each case what the cluster says, and what the first finding must be.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasons, state } from '../static/why/pod.js';

const SCHEDULED = { type: 'PodScheduled', status: 'True' };
const unscheduled = (message, reason = 'Unschedulable') => ({
  status: { phase: 'Pending', conditions: [{ type: 'PodScheduled', status: 'False', reason, message }] },
});
const on = (status) => ({ spec: { nodeName: 'node-1' }, status });
const container = (state, more = {}) => ({ name: 'main', image: 'web:1', ready: false, restartCount: 0, state, ...more });
const waits = (reason, message = '') =>
  on({ phase: 'Pending', conditions: [SCHEDULED], containerStatuses: [container({ waiting: { reason, message } })] });
const crashed = (terminated, restartCount = 3) => on({
  phase: 'Running',
  containerStatuses: [container({ waiting: { reason: 'CrashLoopBackOff' } }, { lastState: { terminated }, restartCount })],
});
const unready = (told) => on({
  phase: 'Running',
  podIP: '127.1.1.2',
  conditions: [{ type: 'Ready', status: 'False', reason: 'ContainersNotReady', message: `containers with unready status: [main]${told}` }],
  containerStatuses: [container({ running: {} })],
});
const failed = (reason, message) => on({ phase: 'Failed', reason, message });

const CASES = [
  ['room', 'Insufficient memory', unscheduled('0/3 nodes are available: 2 Insufficient memory, 1 node(s) were not ready.')],
  ['unready-nodes', 'Nodes not ready', unscheduled('0/3 nodes are available: 1 Insufficient memory, 2 node(s) were not ready.')],
  ['pods', 'Too many pods', unscheduled('0/1 nodes are available: 1 Too many pods.')],
  ['taint', 'Taint gpu', unscheduled('0/1 nodes are available: 1 node(s) had untolerated taint {gpu: a100}.')],
  ['cordoned', 'Nodes cordoned', unscheduled('0/1 nodes are available: 1 node(s) were unschedulable.')],
  ['runtime', 'No executor for wasm', unscheduled('0/1 nodes are available: 1 node(s) had no executor for runtime class "wasm".')],
  ['labels', 'No matching node', unscheduled('0/1 nodes are available: 1 node(s) didn\'t match Pod\'s node selector.')],
  ['host-port', 'Host port in use', unscheduled('0/1 nodes are available: 1 node(s) didn\'t have free ports for the requested pod ports.')],
  ['apart', 'Pod anti-affinity', unscheduled('0/1 nodes are available: 1 node(s) didn\'t match pod anti-affinity rules.')],
  ['together', 'Pod affinity', unscheduled('0/1 nodes are available: 1 node(s) didn\'t match pod affinity rules.')],
  ['spread', 'Topology spread', unscheduled('0/1 nodes are available: 1 node(s) didn\'t match pod topology spread constraints.')],
  ['volume-elsewhere', 'Volume node conflict', unscheduled('0/1 nodes are available: 1 node(s) had volume node affinity conflict.')],
  ['volume', 'No volume available', unscheduled('0/1 nodes are available: 1 node(s) didn\'t find available persistent volumes to bind.')],
  ['volume', 'No volume available', unscheduled('0/1 nodes are available: 1 pod has unbound immediate PersistentVolumeClaims.')],
  ['volume-provisioning', 'Provisioning volumes', { status: { ...unscheduled('waiting for volumes to be provisioned on the selected node').status, nominatedNodeName: 'node-1' } }],
  ['volume-elsewhere', 'Volume node conflict', unscheduled('0/1 nodes are available: 1 node(s) had no available volume zone.')],
  ['volume-limit', 'Volume limit reached', unscheduled('0/1 nodes are available: 1 node(s) exceed max volume count.')],
  ['volume-used', 'Volume in use', unscheduled('0/1 nodes are available: 1 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod.')],
  ['claim-missing', 'Claim data not found', unscheduled('0/1 nodes are available: 1 persistentvolumeclaim "data" not found.')],
  ['volume-gone', 'Volume disk not found', unscheduled('0/1 nodes are available: 1 persistentvolumeclaim "data" is bound to persistentvolume "disk", which does not exist.')],
  ['spread/label', 'Topology label missing', unscheduled('0/1 nodes are available: 1 node(s) didn\'t match pod topology spread constraints (missing required label).')],
  ['enforced', 'Excluded by scheduler', unscheduled('0/1 nodes are available: 1 node(s) didn\'t match scheduler-enforced node affinity.')],
  ['gang/few', 'Gang incomplete', unscheduled('gang "train" has fewer than 4 pods')],
  ['gang/room', 'No room for gang', unscheduled('gang "train" needs room for 4 pods at once: 0/1 nodes are available: 1 Insufficient cpu.')],
  ['nominated', 'Preempting pods', { status: { ...unscheduled('0/1 nodes are available: 1 Insufficient cpu.').status, nominatedNodeName: 'node-1' } }],
  ['nowhere', 'Unschedulable', unscheduled('0/1 nodes are available: 1 the moon is in the wrong place.')],
  ['no-nodes', 'No nodes', unscheduled('0/0 nodes are available.')],
  ['gated', 'Scheduling gated', unscheduled('Scheduling is blocked due to non-empty scheduling gates: paid', 'SchedulingGated')],
  ['no-scheduler', 'No scheduler', { status: { phase: 'Pending' } }],
  ['starting', 'Starting', waits('ContainerCreating')],
  ['image/missing', 'Image not found', waits('ErrImagePull', '/images/web/1 does not exist; put the program there')],
  ['image/mode', 'Not executable', waits('ErrImagePull', '/images/web/1 is not executable by the agent\'s user; chmod +x it')],
  ['image/denied', 'Registry denied access', waits('ImagePullBackOff', 'image web:1 cannot be pulled: 401 Unauthorized')],
  ['image/denied', 'Registry denied access', waits('ErrImagePull', 'image "oci://a.test/web": registry a.test denied access with status 403; name a pull secret with a login for it')],
  ['image/digest', 'Digest mismatch', waits('ErrImagePull', 'image "blob://sha256:0": digest mismatch: the content of blob sha256:0 has the digest sha256:1')],
  ['image/absent', 'Image not on node', waits('ErrImagePull', 'image "web": is not present on this node, and the pull policy is Never')],
  ['image/absent', 'Image not on node', waits('ErrImagePull', 'image "web": is not on this node, and may not be fetched: its pull policy is Never')],
  ['image', 'Image pull failed', waits('ErrImagePull', 'reading image "web": Permission denied (os error 13)')],
  ['image', 'Image pull failed', waits('ErrImagePull', 'image web:1 cannot be pulled: timed out')],
  ['config/missing', 'Secret keys not found', waits('CreateContainerConfigError', 'Secret "keys" does not exist, create it or mark it optional')],
  ['config/missing', 'configmap web not found', waits('CreateContainerConfigError', 'configmap "web" not found')],
  ['config/key', 'Key port not found', waits('CreateContainerConfigError', 'ConfigMap "web" has no key "port", add it or mark it optional')],
  ['config/claim', 'Claim data not ready', waits('CreateContainerConfigError', 'PersistentVolumeClaim "data" is not bound, kubectl describe pvc data says why')],
  ['network', 'Network setup failed', waits('CreatePodSandboxError', 'ip: command not found')],
  ['other', 'Unheard', waits('Unheard', 'a reason of another executor')],
  ['executor', 'Executor unreachable', waits('CreateContainerError', 'executor docker is unreachable')],
  ['create/unsupported', 'Not supported by executor', waits('CreateContainerError', 'executor process does not support mounting volumes without CAP_SYS_ADMIN')],
  ['create', 'Cannot create container', waits('CreateContainerError', 'task web: mounts: /srv/web does not exist on the host; create it first')],
  ['program/missing', 'Program not found', waits('RunContainerError', 'web: no executable file of that name in PATH=/bin')],
  ['hook', 'postStart hook failed', waits('PostStartHookError', 'exit code 1')],
  ['error', 'Exit code 3', crashed({ exitCode: 3, reason: 'Error' })],
  ['memory', 'Out of memory', crashed({ exitCode: 137, reason: 'OOMKilled', message: 'memory limit of 67108864 bytes reached' })],
  ['finished', 'Exit code 0', crashed({ exitCode: 0, reason: 'Completed' })],
  ['trap', 'WebAssembly trap', crashed({ exitCode: 134, reason: 'Trap', message: 'unreachable' })],
  ['probe/refused', 'Probe: connection refused', unready('; main: connect to 127.1.1.2:80: Connection refused (os error 111)')],
  ['probe/http', 'Probe: status 503', unready('; main: GET 127.1.1.2:80/ready: status 503')],
  ['probe/late', 'Probe timed out', unready('; main: no answer within 1s')],
  ['not-ready', 'Not ready', unready('')],
  ['evicted', 'Evicted', failed('Evicted', 'The node was low on resource: memory.')],
  ['evicted', 'Evicted', failed('Evicted', 'The node was low on resource: ephemeral-storage. Threshold quantity: 9Ki, available: 8Ki.')],
  ['evicted/storage', 'Storage limit exceeded', failed('Evicted', 'Usage of EmptyDir volume "tmp" exceeds the limit "1Mi".')],
  ['evicted/storage', 'Storage limit exceeded', failed('Evicted', 'Container main exceeded its local ephemeral storage limit "1Gi".')],
  ['evicted/storage', 'Storage limit exceeded', failed('Evicted', 'Pod ephemeral local storage usage exceeds the total limit of containers 1Gi.')],
  ['deadline', 'Deadline exceeded', failed('DeadlineExceeded', 'Pod was active longer than allowed')],
  ['failed/other', 'Gone', failed('Gone', 'Nobody knows where it is')],
  ['failed', 'Failed', failed()],
  ['leaving', 'Terminating', { ...on({ phase: 'Running' }), metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }],
  ['leaving/node', 'Terminating', { ...on({ phase: 'Running', reason: 'NodeUnreachable' }), metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }],
  ['running', 'Running', on({ phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] })],
  ['completed', 'Completed', on({ phase: 'Succeeded' })],
];

const pod = ({ metadata, ...rest }) => ({
  spec: {}, ...rest, metadata: { name: 'web-1', namespace: 'shop', creationTimestamp: '2026-01-01T00:00:00Z', ...metadata },
});

test('every state has its reason', () => {
  for (const [id, what, given] of CASES) {
    const found = state(pod(given));
    assert.deepEqual([found.id, found.what], [id, what], JSON.stringify(given));
    for (const text of [found.what, found.why, ...(found.help ?? []).flatMap((one) => [one.text, one.command])]) {
      assert.doesNotMatch(text ?? '', /undefined|\{\w|\.\.$|^\s| {2}/, `${id}: ${text}`);
    }
  }
});

test('what a program prints last is more telling than its exit code', () => {
  const broken = pod(crashed({ exitCode: 1, reason: 'Error' }));
  for (const [line, id] of [
    ['bind: address already in use', 'log/port'],
    ['dial tcp 127.1.128.4:5432: connect: connection refused', 'log/refused'],
    ['getaddrinfo ENOTFOUND database', 'log/name'],
    ['open /data/x: permission denied', 'log/permission'],
    ["ModuleNotFoundError: No module named 'flask'", 'log/module'],
    ["thread 'main' panicked at src/main.rs:3:5:\nno such user", 'log/panic'],
    ['Traceback (most recent call last):\n  File "a.py"\nValueError: 7 is too small', 'log/exception'],
    ['goodbye', 'error'],
  ]) {
    assert.equal(reasons(broken, { log: line })[0].id, id, line);
  }
  const missing = pod(waits('CreateContainerConfigError', 'Secret "keys" does not exist'));
  assert.equal(reasons(missing, { log: 'permission denied' })[0].id, 'config/missing', 'it has not begun');
});

test('a gang waits for the room that one of its pods lacks', () => {
  const found = reasons(pod(unscheduled('gang "train" needs room for 4 pods at once: 0/2 nodes are available: 1 Insufficient cpu, 1 Too many pods.')));
  assert.deepEqual(found.map((one) => one.id), ['gang/room', 'room', 'pods']);
});

test('a lack of room is told with its numbers', () => {
  const room = (_, resource) => resource === 'cpu' && { asked: 16, most: 3.25, node: 'node-2' };
  const [found] = reasons(pod(unscheduled('0/2 nodes are available: 2 Insufficient cpu.')), { room });
  assert.match(found.why, /on both nodes: the pod requests 16, but no node has more than 3.25 \(node-2\)/);
});

test('a container that its probe has ended says so', () => {
  const event = (reason, message) => ({ reason, message, involvedObject: { fieldPath: 'spec.containers{main}' } });
  const events = [
    event('Unhealthy', 'Liveness probe failed: GET 127.1.1.2:80/: status 500'),
    event('Killing', 'Container main failed its probe, will be restarted'),
  ];
  const [found] = reasons(pod(crashed({ exitCode: 143, reason: 'Error' })), { events });
  assert.equal(found.what, 'Probe failed');
  assert.match(found.why, /HTTP status 500/);
});

test('a pod whose executor does not answer says so', () => {
  const events = [{ reason: 'FailedSync', message: 'error syncing pod, trying again: executor docker is unreachable: no socket' }];
  const [found] = reasons(pod(on({ phase: 'Pending', conditions: [SCHEDULED] })), { events });
  assert.equal(found.id, 'sync');
  assert.match(found.why, /executor docker is unreachable: no socket\.$/);
});

test('an old restart needs nobody any more', () => {
  const finishedAt = '2026-01-01T00:00:00Z';
  const again = pod(on({
    phase: 'Running',
    containerStatuses: [container({ running: {} }, { ready: true, restartCount: 1, lastState: { terminated: { exitCode: 1, finishedAt } } })],
  }));
  const at = (time) => state(again, reasons(again), Date.parse(time)).what;
  assert.equal(at('2026-01-01T00:01:00Z'), 'Restarted: Exit code 1');
  assert.equal(at('2026-01-01T01:00:00Z'), 'Running');
});

test('words of users are quoted in commands', () => {
  const given = pod({ ...waits('CreateContainerConfigError', 'Secret "a" has no key "$(x)"') });
  given.metadata.namespace = 'a; rm -rf';
  assert.equal(reasons(given)[0].help[0].command, "kubectl edit Secret a -n 'a; rm -rf'");
});
