// The resources of nodes, and how much of them the requests of their pods leave free. Pure.

import { quantity } from './words.js';

/** The total requests of a pod, as the scheduler counts them. */
export function requests(pod) {
  const total = { pods: 1 };
  const each = (containers, combine) => {
    for (const { resources } of containers ?? []) {
      for (const [name, amount] of Object.entries(resources?.requests ?? {})) {
        total[name] = combine(total[name] ?? 0, quantity(amount));
      }
    }
  };
  const { containers, initContainers = [], overhead = {} } = pod.spec ?? {};
  each(containers, (sum, one) => sum + one);
  // Sidecars run at the same time as the main containers, ordinary init containers before them.
  each(initContainers.filter((one) => one.restartPolicy === 'Always'), (sum, one) => sum + one);
  each(initContainers.filter((one) => one.restartPolicy !== 'Always'), Math.max);
  for (const [name, amount] of Object.entries(overhead)) total[name] = (total[name] ?? 0) + quantity(amount);
  return total;
}

/** The node whose resources a pod occupies, if any. */
const holds = (pod) => (['Succeeded', 'Failed'].includes(pod?.status?.phase) ? undefined : pod?.spec?.nodeName);

/** The total requests on every node, updated with each change of a pod. */
export class Room {
  #used = new Map();

  change(old, now) {
    const before = holds(old);
    const after = holds(now);
    if (before) this.#add(before, old, -1);
    if (after) this.#add(after, now, 1);
  }

  #add(node, pod, sign) {
    const used = this.#used.get(node) ?? {};
    for (const [name, amount] of Object.entries(requests(pod))) used[name] = (used[name] ?? 0) + sign * amount;
    this.#used.set(node, used);
  }

  /** How much of a resource the pods of a node request. */
  used(node, resource) {
    return Math.max(0, this.#used.get(node)?.[resource] ?? 0);
  }

  /** The pod's request for a resource, and the node on which most of it is free. */
  most(pod, resource, nodes) {
    const asked = requests(pod)[resource];
    let best;
    for (const { metadata, status } of nodes) {
      const free = quantity(status?.allocatable?.[resource]) - this.used(metadata.name, resource);
      if (!best || free > best.most) best = { asked, most: Math.max(0, free), node: metadata.name };
    }
    return asked ? best : undefined;
  }
}
