// Time series of values since this page was opened. Pure.

import { KINDS } from './kinds.js';
import { numbers } from './why/workload.js';

/** The number of points to keep: ten minutes with one point every two seconds. */
const KEPT = 300;

/** A time series `[{ at, value }]` with one more point; times are in milliseconds. */
export const longer = (course, value, at) => [...(course ?? []), { at, value }].slice(-KEPT);

/** The sum of time series whose points have the same times. */
export function sum(courses) {
  const all = new Map();
  for (const { at, value } of courses.flat()) all.set(at, (all.get(at) ?? 0) + value);
  return [...all].map(([at, value]) => ({ at, value })).sort((one, other) => one.at - other.at);
}

/** The number of ready pods over time, for workloads with an autoscaler. */
export class Sizes {
  #all = new Map();

  /** Records the current numbers. */
  note(cluster, now = Date.now()) {
    for (const scaler of cluster.list('horizontalpodautoscalers')) {
      const found = cluster.scaled(scaler);
      if (!found) continue;
      const { uid } = found.object.metadata;
      this.#all.set(uid, longer(this.#all.get(uid), numbers(KINDS[found.plural][1], found.object).ready, now));
    }
  }

  of({ metadata }) {
    return this.#all.get(metadata.uid);
  }
}
