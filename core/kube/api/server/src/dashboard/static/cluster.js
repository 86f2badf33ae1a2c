// The state of the cluster in this page: all objects of the displayed kinds, their relations, and their problems.

import { Collection, keyOf } from './collection.js';
import { KINDS, WORKLOADS } from './kinds.js';
import { References } from './references.js';
import { Room } from './room.js';
import { claim, node, scaler, service } from './why/cluster.js';
import { reasons, state } from './why/pod.js';
import { workload } from './why/workload.js';

const serviceOf = ({ metadata }) => `${metadata.namespace}/${metadata.labels?.['kubernetes.io/service-name']}`;
export const ownerOf = ({ metadata }) => metadata.ownerReferences?.find((one) => one.controller);
export const lastTime = (event) => event.lastTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp;
/** A label of a pod, or of a selector, in its namespace. */
const labelIn = (namespace) => ([key, value]) => `${namespace}/${key}=${value}`;
const labelsOf = ({ metadata }) => Object.entries(metadata.labels ?? {}).map(labelIn(metadata.namespace));

/** How long the node with the most free room is remembered, in milliseconds: thousands of pods may wait for it. */
const ROOMIEST = 1000;

export class Cluster {
  #changed;
  #room = new Room();
  #index = {
    pods: [new References((pod) => pod.spec?.nodeName), new References((pod) => ownerOf(pod)?.uid), new References(labelsOf)],
    events: [new References((event) => event.involvedObject?.uid)],
    replicasets: [new References((set) => ownerOf(set)?.uid)],
    jobs: [new References((job) => ownerOf(job)?.uid)],
    endpointslices: [new References(serviceOf)],
  };
  /** Findings about objects, kept until the objects or their events change. */
  #known = new WeakMap();
  #byUid = new Map();
  /** The node with the most free room for each resource, and when it was found. */
  #best = new Map();
  /** Counts added and removed nodes. Pods that wait for a node are then examined again. */
  #census = 0;
  /** The number of running pods. */
  running = 0;
  /** Pods that had a problem when they were last examined and, below, those that have changed since. */
  #unwell = new Map();
  #news = new Set();

  /**
   * Calls `changed(plural, key)` for each object that may have to be displayed differently, and `changed()` for
   * everything else. Includes all namespaces unless one is given.
   */
  constructor(api, namespace, changed) {
    this.#changed = changed;
    this.namespace = namespace;
    for (const [plural, [root, , namespaced]] of Object.entries(KINDS)) {
      const scope = namespaced && namespace ? `namespaces/${encodeURIComponent(namespace)}/` : '';
      this[plural] = new Collection(api, `${root}/${scope}${plural}`, (old, now) => this.#change(plural, old, now));
    }
  }

  start() {
    // The kinds that users see first are requested first.
    for (const plural of Object.keys(KINDS)) this[plural].run();
  }

  stop() {
    for (const plural of Object.keys(KINDS)) this[plural].stop();
  }

  #change(plural, old, now) {
    const object = now ?? old;
    if (!object) return this.#changed();
    for (const index of this.#index[plural] ?? []) index.change(keyOf(object), old, now);
    if (plural === 'pods') this.#pod(old, now);
    if (plural === 'nodes' && !(old && now)) {
      this.#census += 1;
      this.#best.clear();
    }
    if (plural === 'events') this.#told(object);
    if (plural === 'endpointslices') this.#changed('services', serviceOf(object));
    // A change also affects the state of the object's owners.
    for (let above = this.owner(object), steps = 4; above && steps > 0; above = this.owner(above.object), steps -= 1) {
      this.#changed(above.plural, keyOf(above.object));
    }
    return this.#changed(plural, keyOf(object));
  }

  #pod(old, now) {
    this.#room.change(old, now);
    for (const node of new Set([old?.spec?.nodeName, now?.spec?.nodeName])) if (node) this.#changed('nodes', node);
    this.running += (now?.status?.phase === 'Running') - (old?.status?.phase === 'Running');
    this.#news.add(keyOf(now ?? old));
    if (now) this.#byUid.set(now.metadata.uid, now);
    else this.#byUid.delete(old.metadata.uid);
  }

  /** An event may explain the problem of its pod. */
  #told(event) {
    const pod = this.#byUid.get(event.involvedObject?.uid);
    if (!pod) return;
    this.#known.delete(pod);
    this.#news.add(keyOf(pod));
    this.#changed('pods', keyOf(pod));
  }

  /** The pods that may need attention. Healthy ones are examined again only when they change. */
  unwell() {
    for (const key of this.#news) {
      const pod = this.get('pods', key);
      if (pod && !['ok', 'done'].includes(this.state('pods', pod).level)) this.#unwell.set(key, pod);
      else this.#unwell.delete(key);
    }
    this.#news.clear();
    return this.#unwell.values();
  }

  list(plural) {
    return [...this[plural].objects.values()];
  }

  get(plural, key) {
    return this[plural].objects.get(key);
  }

  /** `live`, or the problem with the connection. */
  get connection() {
    const all = Object.keys(KINDS).map((plural) => this[plural]);
    if (all.some((one) => one.state === 'lost')) return 'lost';
    return all.some((one) => one.state === 'loading') ? 'loading' : 'live';
  }

  eventsOf(object) {
    const found = this.#index.events[0].get(object.metadata.uid);
    return found.sort((one, other) => (lastTime(one) < lastTime(other) ? -1 : 1));
  }

  podsOn(name) {
    return this.#index.pods[0].get(name);
  }

  /** The pods of a workload, including those of its replica sets or jobs. */
  podsOf(object) {
    const { uid } = object.metadata;
    const between = [...this.#index.replicasets[0].get(uid), ...this.#index.jobs[0].get(uid)];
    return [object, ...between].flatMap((one) => this.#index.pods[1].get(one.metadata.uid));
  }

  replicaSetsOf(object) {
    return this.#index.replicasets[0].get(object.metadata.uid);
  }

  /** The owner of an object, as plural name and object; `undefined` if the page does not have it. */
  owner(object) {
    const reference = ownerOf(object);
    if (!reference) return undefined;
    const plural = WORKLOADS.find((one) => KINDS[one][1] === reference.kind);
    const found = plural && this.get(plural, `${object.metadata.namespace}/${reference.name}`);
    return found && { plural, object: found };
  }

  /** The outermost owner of an object, or the object itself. Limited, because owner references can form a cycle. */
  root(plural, object, steps = 4) {
    const above = steps > 0 ? this.owner(object) : undefined;
    return above ? this.root(above.plural, above.object, steps - 1) : { plural, object };
  }

  /** The autoscaler of a workload, if it has one. */
  scalerOf(object) {
    return this.list('horizontalpodautoscalers').find((one) => this.scaled(one)?.object === object);
  }

  /** The target of an autoscaler, as plural name and object. */
  scaled({ metadata, spec }) {
    const { kind, name } = spec.scaleTargetRef;
    const plural = WORKLOADS.find((one) => KINDS[one][1] === kind);
    const object = plural && this.get(plural, `${metadata.namespace}/${name}`);
    return object && { plural, object };
  }

  /** The services that select the pods of a workload. */
  servicesOf({ metadata, spec }) {
    const labels = spec.template?.metadata?.labels ?? {};
    return this.list('services').filter((one) => {
      const wanted = Object.entries(one.spec.selector ?? {});
      return one.metadata.namespace === metadata.namespace && wanted.length > 0 && wanted.every(([key, value]) => labels[key] === value);
    });
  }

  endpoints({ metadata }) {
    const slices = this.#index.endpointslices[0].get(`${metadata.namespace}/${metadata.name}`);
    return slices.flatMap((slice) => (slice.endpoints ?? []).map((one) => ({
      address: one.addresses?.[0],
      ready: one.conditions?.ready !== false,
      pod: one.targetRef?.name,
      ports: slice.ports ?? [],
    })));
  }

  selected({ metadata, spec }) {
    const labels = Object.entries(spec.selector ?? {});
    if (labels.length === 0) return [];
    const fits = (pod) => labels.every(([key, value]) => pod.metadata.labels?.[key] === value);
    return this.#index.pods[2].get(labelIn(metadata.namespace)(labels[0])).filter(fits);
  }

  used(name, resource) {
    return this.#room.used(name, resource);
  }

  /** All current problems of a pod, including those that the last lines of its log explain, if these are known. */
  explain(pod, log) {
    const room = (one, resource) => this.#room.most(one, resource, this.#roomiest(one, resource));
    return reasons(pod, { events: this.eventsOf(pod), room, log });
  }

  /** The node with the most free room of a resource that a pod requests, if there is one. */
  #roomiest(pod, resource) {
    const now = performance.now();
    const known = this.#best.get(resource);
    if (known && now - known.at < ROOMIEST) return known.nodes;
    const nodes = this.list('nodes').filter((node) => this.#takes(node));
    const best = this.#room.most(pod, resource, nodes)?.node;
    const found = nodes.filter((node) => node.metadata.name === best);
    // Before the nodes are loaded, there is no result to keep.
    if (found.length > 0) this.#best.set(resource, { at: now, nodes: found });
    return found;
  }

  /** Whether new pods can be scheduled to a node. */
  #takes(object) {
    return !object.spec?.unschedulable && this.state('nodes', object).level !== 'bad';
  }

  #explained(pod) {
    const known = this.#known.get(pod);
    if (known && (pod.spec?.nodeName || known.census === this.#census)) return known.found;
    const found = this.explain(pod);
    this.#known.set(pod, { found, census: this.#census });
    return found;
  }

  #once(object, find) {
    if (!this.#known.has(object)) this.#known.set(object, find());
    return this.#known.get(object);
  }

  /** The state of an object of any kind, as a finding: see `why/pod.js`. */
  state(plural, object) {
    switch (plural) {
      case 'pods': return state(object, this.#explained(object));
      case 'nodes': return this.#once(object, () => node(object));
      case 'services': return this.#service(object);
      case 'persistentvolumeclaims': return claim(object, this.eventsOf(object)) ?? { level: 'ok', what: object.status?.phase };
      case 'horizontalpodautoscalers': return this.#once(object, () => scaler(object));
      default: return WORKLOADS.includes(plural) ? this.#workload(plural, object) : { level: 'ok', what: object.status?.phase ?? 'Exists' };
    }
  }

  /** The state of a workload. If it lacks pods, the state explains why. */
  #workload(plural, object) {
    const found = this.#once(object, () => workload(KINDS[plural][1], object));
    if (!['none', 'partly', 'stuck', 'rolling'].includes(found.id)) return found;
    const cause = this.podsOf(object).map((pod) => this.state('pods', pod)).find((one) => ['bad', 'wait', 'warn'].includes(one.level));
    return cause ? { ...found, what: `${found.what}: ${cause.what}` } : found;
  }

  #service(object) {
    const endpoints = this.endpoints(object);
    const well = endpoints.some((one) => one.ready);
    return service(object, well ? [] : this.selected(object), endpoints);
  }
}
