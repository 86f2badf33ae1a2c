// Explains why a pod waits, restarts or fails: all reasons that can be found, the most specific one first. Pure.
//
// A finding has a level: `bad` fails, `wait` waits, `warn` runs with a problem. A state that is normal for a while has
// `grace`: after so many seconds it counts as a problem. `ran` means that the program has started, so its log may
// explain more.

import { amount, clause, count } from '../words.js';
import { finding, pick } from './match.js';
import { EXITS, FAILED, GANGS, LOG, PROBES, SCHEDULING, WAITING } from './tables.js';

/** The places to look for reasons, in this order. */
const STEPS = [ended, leaving, unreachable, unscheduled, waiting, crashing, preparing, unready, restarted];

/**
 * All reasons. `around` is optional: the pod's `events`, the last lines of its `log`, and `room(resource)`, which
 * returns how much of a resource is free on the node that has most of it.
 */
export function reasons(pod, around = {}) {
  const status = pod.status ?? {};
  const words = {
    name: pod.metadata.name,
    namespace: pod.metadata.namespace,
    node: pod.spec?.nodeName ?? '',
    ip: status.podIP ?? '',
  };
  const seen = { pod, status, words, events: around.events ?? [], room: around.room };
  const found = STEPS.flatMap((step) => step(seen) ?? []);
  const failed = found.find((one) => one.ran && one.level === 'bad');
  const told = failed && around.log ? pick(LOG, around.log, words) : undefined;
  // The program's own message is more specific than its exit code.
  return told ? [{ ...failed, ...told }, ...found.filter((one) => one !== failed)] : found;
}

/** For how many seconds a restart needs attention. */
const RECENT = 600;

/** The state of a pod with these reasons, in a word or two. `ok` and `done` need no attention. */
export function state(pod, found = reasons(pod), now = Date.now()) {
  const first = found.find((one) => !one.over || now - Date.parse(one.since) < RECENT * 1000);
  if (first) return first;
  const phase = pod.status?.phase ?? 'Pending';
  if (phase === 'Succeeded') return { id: 'completed', level: 'done', what: 'Completed' };
  if (phase === 'Failed') return { id: 'failed', level: 'bad', what: 'Failed' };
  return { id: 'running', level: phase === 'Running' ? 'ok' : 'wait', what: phase, grace: 30 };
}

/** The containers with their states, init containers first. */
export function containers(pod) {
  const status = pod.status ?? {};
  const init = (status.initContainerStatuses ?? []).map((one) => ({ ...one, init: true }));
  return [...init, ...(status.containerStatuses ?? [])];
}

const condition = (status, type) => status.conditions?.find((one) => one.type === type);

function ended({ status, words, pod }) {
  if (status.phase !== 'Failed') return undefined;
  const common = { level: 'bad', since: finished(pod) };
  const whole = status.reason && pick(FAILED, `${status.reason} ${status.message ?? ''}`, {
    ...words, message: status.message ?? status.reason,
  });
  if (whole) return { ...whole, ...common };
  const failed = containers(pod).filter((one) => one.state?.terminated?.exitCode);
  return failed.map((one) => exit(one, one.state.terminated, words, common));
}

const finished = (pod) =>
  containers(pod).map((one) => one.state?.terminated?.finishedAt).find(Boolean) ??
  pod.metadata.creationTimestamp;

/** A pod that is being deleted. `deletionTimestamp` is when it has to be gone. */
function leaving({ pod, status, words }) {
  const { deletionTimestamp: due, finalizers = [] } = pod.metadata;
  if (!due) return undefined;
  if (status.reason === 'NodeUnreachable' && pod.metadata.deletionGracePeriodSeconds !== 0) {
    const lost = {
      id: 'leaving/node',
      level: 'bad',
      what: 'Terminating',
      why: 'Node {node} is unreachable, so the pod may still be running there. It keeps its name until the node is back and confirms its end.',
      help: [
        ['If the machine is off, declare the node out of service:', 'kubectl taint node {node} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute'],
        ['If it is gone for good, delete the node:', 'kubectl delete node {node}'],
      ],
    };
    return { ...finding(lost, words), since: due };
  }
  const held = finalizers.length > 0;
  const row = {
    id: 'leaving',
    level: 'wait',
    what: 'Terminating',
    why: held
      ? 'The pod was deleted, but still has finalizers: {finalizers}.'
      : 'The pod was deleted, but its node has not yet confirmed that it has stopped.',
    help: held
      ? ['The controller that added a finalizer has to remove it.']
      : ['Programs that ignore SIGTERM are killed after terminationGracePeriodSeconds.'],
  };
  return { ...finding(row, { finalizers: finalizers.join(', ') }), since: due, grace: 15 };
}

function unreachable({ status, words }) {
  const reachable = condition(status, 'quorate.dev/Reachable');
  if (reachable?.status !== 'False') return undefined;
  const row = {
    id: 'unreachable',
    level: 'warn',
    what: 'State unknown',
    why: 'Node {node} cannot observe the pod’s containers, which may still be running: {message}.',
    help: ['Restart the executor on the node.'],
  };
  const message = clause(reachable.message);
  return { ...finding(row, { ...words, message }), since: reachable.lastTransitionTime };
}

function unscheduled({ pod, status, words, room }) {
  if (pod.spec?.nodeName || (status.phase ?? 'Pending') !== 'Pending') return undefined;
  const scheduled = condition(status, 'PodScheduled');
  const since = scheduled?.lastTransitionTime ?? pod.metadata.creationTimestamp;
  const common = { level: 'wait', since, grace: 3 };
  const message = scheduled?.message ?? '';
  if (!message) return { ...finding(NOBODY, { scheduler: pod.spec?.schedulerName ?? 'default-scheduler' }), ...common, grace: 10 };
  if (scheduled.reason === 'SchedulingGated') return { ...finding(GATED, { message: clause(message) }), ...common };
  const gang = [pick(GANGS, message)].filter(Boolean).map((one) => ({ ...one, ...common }));
  // A node is also nominated while volumes are provisioned there.
  const evicts = status.nominatedNodeName && !/^waiting for volumes/.test(message);
  const nominated = evicts && { ...finding(NOMINATED, { node: status.nominatedNodeName }), ...common };
  const first = [...(nominated ? [nominated] : []), ...gang];
  const [, total, refusals] = /\/(\d+) nodes are available(?:: (.*))?/s.exec(message) ?? [];
  if (total === '0') return { ...finding(NO_NODES, {}), ...common };
  if (gang.length > 0 && !refusals) return first;
  const parts = clause(refusals ?? message).split(/, (?=\d+ )/).map((part) => {
    const [, nodes, reason] = /^(\d+) (.*)$/s.exec(part) ?? [undefined, total, part];
    return { nodes: Number(nodes), reason };
  });
  parts.sort((one, other) => other.nodes - one.nodes);
  return first.concat(parts.map(({ nodes, reason }) => {
    const own = { ...words, reason, nodes: share(nodes, Number(total)), selector: selector(pod) };
    const resource = /^Insufficient (.+)/.exec(reason)?.[1];
    if (resource) own.left = left(pod, resource, room);
    return { ...pick(SCHEDULING, reason, own), ...common };
  }));
}

const NOBODY = {
  id: 'no-scheduler',
  what: 'No scheduler',
  why: 'No scheduler has handled the pod yet. Its schedulerName is {scheduler}.',
  help: ['Check schedulerName, and whether the scheduler is running.'],
};
const GATED = {
  id: 'gated',
  what: 'Scheduling gated',
  why: '{message}.',
  help: ['The pod is scheduled once its scheduling gates have been removed.'],
};
const NOMINATED = {
  id: 'nominated',
  what: 'Preempting pods',
  why: 'Node {node} is reserved for the pod, which starts once pods with a lower priority have terminated there.',
  help: ['They have terminationGracePeriodSeconds to stop.'],
};
const NO_NODES = {
  id: 'no-nodes',
  what: 'No nodes',
  why: 'The cluster has no nodes.',
  help: ['Start an agent.'],
};

function share(nodes, total) {
  if (!total || !nodes) return 'the nodes';
  if (nodes < total) return `${nodes} of ${count(total, 'node')}`;
  return ['the only node', 'both nodes'][total - 1] ?? `all ${total} nodes`;
}

function selector(pod) {
  const labels = Object.entries(pod.spec?.nodeSelector ?? {}).map(([key, value]) => `${key}=${value}`);
  return labels.length > 0 ? ` (${labels.join(', ')})` : '';
}

/** How much of a resource the pod requests, and how much is free, if both are known. */
function left(pod, resource, room) {
  const found = room?.(pod, resource);
  if (!found) return '';
  const [asked, most] = [found.asked, found.most].map((number) => amount(number, resource));
  return `: the pod requests ${asked}, but no node has more than ${most}${found.node ? ` (${found.node})` : ''}`;
}

/** The usual reasons for which a starting container waits. */
const USUAL = ['ContainerCreating', 'PodInitializing'];

/** Containers that wait for something that a person has to fix. */
function waiting({ pod, words }) {
  return containers(pod).flatMap((one) => {
    const { reason = '', message = '' } = one.state?.waiting ?? {};
    if (!reason || USUAL.includes(reason) || reason === 'CrashLoopBackOff') return [];
    const found = pick(WAITING, `${reason} ${message}`, {
      ...words, container: one.name, message: clause(message) || reason,
    });
    return { ...found, level: 'bad', container: one.name, since: pod.metadata.creationTimestamp };
  });
}

/** Containers that terminate repeatedly. */
function crashing({ pod, words, events }) {
  return containers(pod).flatMap((one) => {
    if (one.state?.waiting?.reason !== 'CrashLoopBackOff') return [];
    const last = one.lastState?.terminated ?? {};
    const common = { level: 'bad', since: last.finishedAt };
    const probe = killedByProbe(events, one.name, last);
    if (!probe) return exit(one, last, words, common);
    const found = pick(PROBES, probe, { ...words, message: clause(probe) });
    return { ...found, ...common, what: 'Probe failed', container: one.name, ran: true };
  });
}

/** The result of the liveness or startup probe because of which the node terminated a container. */
function killedByProbe(events, container, last) {
  if (![137, 143].includes(last.exitCode)) return undefined;
  const own = events.filter((one) => (one.involvedObject?.fieldPath ?? '').includes(`{${container}}`));
  if (!own.some((one) => one.reason === 'Killing' && /probe/.test(one.message))) return undefined;
  return own.find((one) => one.reason === 'Unhealthy' && /^(Liveness|Startup)/.test(one.message))?.message;
}

/** How a container terminated. */
function exit(container, terminated, words, common) {
  const limit = /memory limit of (\d+) bytes/.exec(terminated.message)?.[1];
  const found = pick(EXITS, terminated, {
    ...words,
    ...terminated,
    container: container.name,
    message: clause(terminated.message) || terminated.reason,
    limit: limit && ` of ${amount(Number(limit), 'memory')}`,
  });
  return { ...found, ...common, container: container.name, ran: true };
}

/** Containers that are about to start. */
function preparing({ pod, status, events }) {
  if (!pod.spec?.nodeName || (status.phase ?? 'Pending') !== 'Pending') return undefined;
  const all = containers(pod);
  if (all.some((one) => one.state?.waiting?.reason && !USUAL.includes(one.state.waiting.reason))) return undefined;
  const busy = all.find((one) => one.init && !one.ready && one.state?.running);
  const mount = events.findLast((one) => one.reason === 'FailedMount' || one.reason === 'FailedAttachVolume');
  const sync = events.findLast((one) => one.reason === 'FailedSync');
  const row = mount ? UNMOUNTED : busy ? INITIALIZING : sync ? UNSYNCED : STARTING;
  const words = { container: busy?.name, message: clause((mount ?? sync)?.message), node: pod.spec.nodeName };
  const since = condition(status, 'PodScheduled')?.lastTransitionTime ?? pod.metadata.creationTimestamp;
  return { ...finding(row, words), since, grace: busy ? 60 : 20 };
}

const UNMOUNTED = {
  id: 'mount',
  level: 'wait',
  what: 'Volume not mounted',
  why: '{message}.',
  help: ['The node retries automatically.'],
};
const INITIALIZING = {
  id: 'initializing',
  level: 'wait',
  what: 'Initializing',
  why: 'The init container {container} is running. The other containers start after it.',
  help: ['See its log for the progress.'],
};
const UNSYNCED = {
  id: 'sync',
  level: 'wait',
  what: 'Cannot start yet',
  why: '{message}.',
  help: ['The node retries automatically.'],
};
const STARTING = {
  id: 'starting',
  level: 'wait',
  what: 'Starting',
  why: 'Node {node} is preparing volumes, pulling the image or starting the program.',
  help: ['Pulling a large image can take a while.'],
};

/** Containers that run but are not ready, so they get no requests. */
function unready({ pod, status, words, events }) {
  const ready = condition(status, 'Ready');
  if (status.phase !== 'Running' || ready?.status !== 'False' || pod.metadata.deletionTimestamp) return undefined;
  const common = { level: 'warn', since: ready.lastTransitionTime };
  if (ready.reason === 'ReadinessGatesNotReady') {
    return { ...finding(HELD, { message: clause(ready.message) }), ...common };
  }
  const slow = containers(pod).filter((one) => one.state?.running && !one.ready && !one.init);
  return slow.map((one) => {
    const told = new RegExp(`; ${one.name}: (.*?)(?=; [a-z0-9-]+: |$)`, 's').exec(ready.message ?? '')?.[1];
    const event = events.findLast((event) => event.reason === 'Unhealthy' && event.involvedObject?.fieldPath?.includes(`{${one.name}}`));
    const message = clause(told ?? event?.message);
    const found = message && pick(PROBES, message, { ...words, message });
    return {
      ...(found || finding(WARMING, { container: one.name })),
      ...common,
      container: one.name,
      grace: found ? 10 : 30,
    };
  });
}

const HELD = {
  id: 'readiness-gate',
  what: 'Readiness gate',
  why: 'The pod is waiting for a readiness gate: {message}.',
  help: ['The controller that is responsible for the gate sets its condition.'],
};
const WARMING = {
  id: 'not-ready',
  what: 'Not ready',
  why: '{container} is running, but its readiness probe has not succeeded yet.',
  help: ['Services send traffic to the pod once it is ready.'],
};

/** Containers that run again after an unexpected end. */
function restarted({ pod, status, words }) {
  if (status.phase !== 'Running') return undefined;
  return containers(pod).flatMap((one) => {
    const last = one.lastState?.terminated;
    if (!one.state?.running || !last || !one.restartCount || one.init) return [];
    const found = exit(one, last, words, { level: 'warn', since: last.finishedAt });
    return { ...found, id: `restarted/${found.id}`, what: `Restarted: ${found.what}`, over: true };
  });
}
