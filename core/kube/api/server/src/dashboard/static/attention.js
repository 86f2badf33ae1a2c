// Problems in the cluster that need attention: one entry for each cause, however many pods it affects. Pure.

import { keyOf } from './collection.js';

/** The most urgent level first. */
export const ORDER = { bad: 0, warn: 1, wait: 2 };
/** States that follow from those of pods and need no entry of their own. */
const FOLLOWS = new Set(['none', 'partly', 'rolling', 'service-unready']);

/** Whether a finding has lasted for longer than is normal. */
export function lasts(found, now = Date.now()) {
  if (!(found?.level in ORDER)) return false;
  const since = Date.parse(found.since);
  return Number.isNaN(since) || now - since >= (found.grace ?? 0) * 1000;
}

/** All entries, the most urgent first. */
export function attention(cluster, now = Date.now()) {
  const entries = new Map();
  const troubled = new Set();
  const add = (plural, object, found, sample) => {
    // Pods without a controller that wait for the same reason share an entry. Pods that have run may have failed for
    // different reasons.
    const together = plural === 'pods' && found.level === 'wait' && !found.ran;
    const whose = together ? `${object.metadata.namespace}//${found.why}` : keyOf(object);
    const id = `${plural}/${whose}/${found.id}/${found.what}`;
    const entry = entries.get(id) ?? { ...found, key: id, plural, object, sample: sample ?? { plural, object }, count: 0 };
    entry.count += 1;
    if (found.since < entry.since) entry.since = found.since;
    entries.set(id, entry);
  };
  for (const pod of cluster.unwell()) {
    const found = cluster.state('pods', pod);
    if (!lasts(found, now)) continue;
    const root = cluster.root('pods', pod);
    troubled.add(root.object).add(pod);
    add(root.plural, root.object, found, { plural: 'pods', object: pod });
  }
  for (const plural of ['nodes', 'deployments', 'statefulsets', 'daemonsets', 'jobs', 'horizontalpodautoscalers', 'persistentvolumeclaims', 'services']) {
    for (const object of cluster[plural].objects.values()) {
      const found = cluster.state(plural, object);
      if (!lasts(found, now)) continue;
      const explained = troubled.has(object) || (plural === 'services' && cluster.selected(object).some((pod) => troubled.has(pod)));
      if (FOLLOWS.has(found.id) && explained) continue;
      add(plural, object, found);
    }
  }
  const all = [...entries.values()];
  return all.sort((one, other) => ORDER[one.level] - ORDER[other.level] || (one.since > other.since ? -1 : 1));
}
