// The progress of a workload, and what delays it. Pure.

import { clause, count } from '../words.js';
import { finding, pick } from './match.js';

/** Why pods are not created: messages of the workload's controller. */
const REFUSED = [
  {
    id: 'quota',
    if: /exceeded quota: (?<quota>[^,]+)/,
    what: 'Quota exceeded',
    why: 'The pods would exceed the quota {quota}: {message}.',
    help: [['Show the usage:', 'kubectl describe quota -n {namespace}'], 'Raise the quota, or lower requests.'],
  },
  {
    id: 'store-full',
    if: /space exceeded|no ?space|store is full|quota exceeded/i,
    what: 'Store full',
    why: '{message}.',
    help: ['Delete objects that are not needed, or raise the store’s quota.'],
  },
  {
    id: 'refused',
    what: 'Cannot create pods',
    why: '{message}.',
    help: ['Fix the pod template, or the policy that rejects it.'],
  },
];

const ROWS = {
  stuck: {
    id: 'stuck',
    level: 'bad',
    what: 'Rollout stuck',
    why: '{new} of {wanted} pods are updated, but the rollout has exceeded its progress deadline. The old pods keep running.',
    help: ['Find out why the new pods are not ready.', ['Or roll back:', 'kubectl rollout undo {kind}/{name} -n {namespace}']],
  },
  paused: {
    id: 'paused',
    level: 'ok',
    what: 'Paused',
    why: 'The rollout is paused: {new} of {wanted} pods are updated.',
    help: [['Resume it:', 'kubectl rollout resume {kind}/{name} -n {namespace}']],
  },
  rolling: {
    id: 'rolling',
    level: 'wait',
    what: 'Rolling out {new}/{wanted}',
    why: '{new} of {wanted} pods are updated, {ready} are ready, and {old} old ones remain.',
  },
  partly: {
    id: 'partly',
    level: 'warn',
    what: '{ready} of {wanted} ready',
    why: '{missing} not ready.',
  },
  none: {
    id: 'none',
    level: 'bad',
    what: 'Not ready',
    why: '0 of {wanted} pods are ready.',
  },
  jobFailed: {
    id: 'job-failed',
    level: 'bad',
    what: 'Failed',
    why: '{message}.',
    help: ['Check the log of a failed pod, then recreate the job.'],
  },
  suspended: { id: 'suspended', level: 'ok', what: 'Suspended', why: 'No pods are created until it is resumed.' },
  working: { id: 'working', level: 'ok', what: '{done} of {wanted} completed', why: '{active} running, {failed}.' },
  complete: { id: 'complete', level: 'done', what: 'Complete', why: 'All pods have succeeded.' },
  scheduled: { id: 'scheduled', level: 'ok', what: '{schedule}', why: 'Last run: {last}.' },
  idle: { id: 'idle', level: 'done', what: 'Scaled to zero', why: 'No pods are requested.' },
  fine: { id: 'fine', level: 'ok', what: 'Ready', why: '{wanted} of {wanted} pods are ready.' },
};

/** The numbers of a workload's pods, independent of the field names of its kind. */
export function numbers(kind, { spec = {}, status = {} }) {
  const of = (wanted, ready, fresh, all) => ({ wanted, ready: ready ?? 0, new: fresh ?? 0, all: all ?? 0 });
  switch (kind) {
    case 'DaemonSet':
      return of(status.desiredNumberScheduled ?? 0, status.numberReady, status.updatedNumberScheduled, status.currentNumberScheduled);
    case 'Job':
      return of(spec.completions ?? spec.parallelism ?? 1, status.succeeded, status.succeeded, status.active);
    case 'CronJob':
      return of(status.active?.length ?? 0, status.active?.length, 0, 0);
    case 'ReplicaSet':
      return of(spec.replicas ?? 1, status.readyReplicas, status.replicas, status.replicas);
    default:
      return of(spec.replicas ?? 1, status.readyReplicas, status.updatedReplicas, status.replicas);
  }
}

/** The state of a workload, as a finding: see `pod.js`. */
export function workload(kind, object) {
  const { metadata, spec = {}, status = {} } = object;
  const condition = (type) => status.conditions?.find((one) => one.type === type && one.status === 'True');
  const all = numbers(kind, object);
  const words = { ...all, kind: kind.toLowerCase(), name: metadata.name, namespace: metadata.namespace };
  const say = (row, more, since) => ({ ...finding(ROWS[row], { ...words, ...more }), since });

  const refused = condition('ReplicaFailure');
  if (refused) {
    const message = clause(refused.message);
    return { ...pick(REFUSED, message, { ...words, message }), level: 'bad', since: refused.lastTransitionTime };
  }
  if (kind === 'Job') return job(say, condition, spec, status, all);
  if (kind === 'CronJob') {
    if (spec.suspend) return say('suspended');
    return say('scheduled', { schedule: spec.schedule, last: status.lastScheduleTime ?? 'never' });
  }
  if (all.wanted === 0 && all.all === 0) return say('idle');
  const progress = status.conditions?.find((one) => one.type === 'Progressing');
  if (progress?.reason === 'ProgressDeadlineExceeded') return say('stuck', {}, progress.lastTransitionTime);
  const old = Math.max(0, all.all - all.new);
  const rolls = all.new < all.wanted || old > 0 || (status.observedGeneration ?? 0) < (metadata.generation ?? 0);
  if (rolls && spec.paused) return say('paused');
  if (rolls && kind !== 'ReplicaSet') return { ...say('rolling', { old }, progress?.lastUpdateTime), grace: 30 };
  if (all.ready >= all.wanted) return say('fine');
  const since = status.conditions?.find((one) => one.type === 'Available')?.lastTransitionTime;
  const missing = count(all.wanted - all.ready, 'pod is', 'pods are');
  return { ...say(all.ready === 0 ? 'none' : 'partly', { missing }, since ?? metadata.creationTimestamp), grace: 30 };
}

function job(say, condition, spec, status, all) {
  const failed = condition('Failed');
  if (failed) return say('jobFailed', { message: clause(failed.message) || failed.reason }, failed.lastTransitionTime);
  if (condition('Complete')) return say('complete');
  if (spec.suspend) return say('suspended');
  return say('working', {
    done: all.ready,
    active: count(status.active ?? 0, 'pod is', 'pods are'),
    failed: `${count(status.failed ?? 0, 'pod has', 'pods have')} failed`,
  });
}
