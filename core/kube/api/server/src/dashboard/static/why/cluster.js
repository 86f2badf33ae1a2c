// The problems of nodes, services, autoscalers and volume claims. Pure; findings are described in `pod.js`.

import { clause, count } from '../words.js';
import { finding, pick } from './match.js';

const NODES = [
  {
    id: 'node-silent',
    if: /^(Unknown|NodeStatusUnknown)/,
    level: 'bad',
    what: 'Unreachable',
    why: 'The node’s agent has stopped reporting. After a timeout, its pods are evicted. Those of StatefulSets are not replaced until the node is back, deleted or declared out of service.',
    help: ['Restart the agent on the machine, or delete the node if the machine is gone.'],
  },
  {
    id: 'node-unready',
    if: /^False/,
    level: 'bad',
    what: 'Not ready',
    why: '{message}.',
    help: [['Show its conditions:', 'kubectl describe node {name}']],
  },
];

const PRESSURE = {
  MemoryPressure: ['Memory pressure', 'The node is low on memory. Pods that use more than they request are evicted.'],
  DiskPressure: ['Disk pressure', 'The node is low on disk space. New images and volumes may not fit.'],
  PIDPressure: ['PID pressure', 'The node is running out of process IDs. New programs may fail to start.'],
};

/** The state of a node. */
export function node({ metadata, spec = {}, status = {} }) {
  const all = status.conditions ?? [];
  const ready = all.find((one) => one.type === 'Ready');
  if (ready?.status !== 'True') {
    const message = clause(ready?.message) || 'The agent has not reported yet';
    const words = { name: metadata.name, message };
    const found = pick(NODES, `${ready?.status ?? 'False'} ${ready?.reason ?? ''}`, words);
    return { ...found, since: ready?.lastTransitionTime ?? metadata.creationTimestamp, grace: 5 };
  }
  const pressed = all.find((one) => Object.hasOwn(PRESSURE, one.type) && one.status === 'True');
  if (pressed) {
    const [what, why] = PRESSURE[pressed.type];
    const help = [{ text: 'Free up resources on the node, or add another node.' }];
    return { id: 'node-pressure', level: 'warn', what, why, help, since: pressed.lastTransitionTime };
  }
  if (spec.unschedulable) {
    const row = {
      id: 'node-cordoned', level: 'ok', what: 'Cordoned', why: 'No new pods are scheduled to it.',
      help: [['Uncordon it:', 'kubectl uncordon {name}']],
    };
    return finding(row, { name: metadata.name });
  }
  return { id: 'node-ready', level: 'ok', what: 'Ready' };
}

const SERVICES = {
  fine: { id: 'service-fine', level: 'ok', what: '{ready} ready', why: '' },
  outside: { id: 'service-outside', level: 'ok', what: 'No selector', why: 'Its endpoints are managed separately.' },
  lonely: {
    id: 'service-lonely',
    level: 'bad',
    what: 'No matching pods',
    why: 'No pod has the labels {labels}.',
    help: ['Compare the Service’s selector with the labels in the pod template.'],
  },
  port: {
    id: 'service-port',
    level: 'bad',
    what: 'Target port not found',
    why: 'Its pods are ready, but none has a port named {port}.',
    help: ['Set targetPort to a number, or to the name of a container port.'],
  },
  unready: {
    id: 'service-unready',
    level: 'bad',
    what: 'No ready pods',
    why: 'It selects {pods}, but none is ready. Connections are refused.',
    help: ['Find out why the pods are not ready.'],
  },
};

/** The state of a service, from the pods that it selects and the endpoints to which it sends requests. */
export function service({ metadata, spec = {} }, pods, endpoints) {
  const ready = endpoints.filter((one) => one.ready).length;
  const labels = Object.entries(spec.selector ?? {}).map(([key, value]) => `${key}=${value}`);
  const named = (spec.ports ?? []).find((one) => typeof one.targetPort === 'string');
  const well = pods.filter((pod) => pod.status?.conditions?.some((one) => one.type === 'Ready' && one.status === 'True'));
  let row = 'fine';
  if (ready === 0) {
    if (labels.length === 0) row = 'outside';
    else if (pods.length === 0) row = 'lonely';
    else row = well.length > 0 && named ? 'port' : 'unready';
  }
  const words = { ready, labels: labels.join(', '), pods: count(pods.length, 'pod'), port: named?.targetPort };
  return { ...finding(SERVICES[row], words), since: metadata.creationTimestamp, grace: 15 };
}

/** Why a volume claim is not bound; `undefined` if it is, or waits for its first pod. */
export function claim({ metadata, status = {} }, events) {
  if (!['Pending', 'Lost'].includes(status.phase ?? 'Pending')) return undefined;
  const told = events.findLast((one) => one.type === 'Warning') ?? events.at(-1);
  if (/^WaitFor/.test(told?.reason ?? '')) return undefined;
  const row = {
    id: 'claim',
    level: status.phase === 'Lost' ? 'bad' : 'wait',
    what: status.phase === 'Lost' ? 'Volume lost' : 'Not bound',
    why: '{message}.',
    help: ['Create a matching PersistentVolume, or use a StorageClass that provisions volumes.'],
  };
  const message = clause(told?.message) || 'No volume matches the claim yet';
  return { ...finding(row, { message }), since: metadata.creationTimestamp, grace: 10 };
}

const SCALERS = {
  blind: {
    id: 'scaler-blind',
    level: 'warn',
    what: 'Cannot scale',
    why: '{message}.',
    help: ['Scaling by CPU or memory utilization needs resources.requests; other metrics need a source that provides them.'],
  },
  full: {
    id: 'scaler-full',
    level: 'ok',
    what: 'At maxReplicas',
    why: 'The load requires more than {most} pods, which is the maximum.',
    help: ['Raise maxReplicas if the nodes have room.'],
  },
  fine: { id: 'scaler-fine', level: 'ok', what: '{least} to {most} pods', why: 'The current load requires {wanted}.' },
};

/** The state of an autoscaler. */
export function scaler({ metadata, spec = {}, status = {} }) {
  const condition = (type, value) => status.conditions?.find((one) => one.type === type && one.status === value);
  const blind = condition('ScalingActive', 'False') ?? condition('AbleToScale', 'False');
  const words = {
    least: spec.minReplicas ?? 1, most: spec.maxReplicas, wanted: status.desiredReplicas ?? 0, message: clause(blind?.message),
  };
  if (blind && blind.reason !== 'ScalingDisabled') {
    return { ...finding(SCALERS.blind, words), since: blind.lastTransitionTime ?? metadata.creationTimestamp, grace: 30 };
  }
  const full = words.wanted >= words.most && condition('ScalingLimited', 'True');
  return finding(full ? SCALERS.full : SCALERS.fine, words);
}
