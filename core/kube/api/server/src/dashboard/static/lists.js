// The lists: the objects in each, and its columns.

import { keyOf } from './collection.js';
import { lastTime } from './cluster.js';
import { h } from './dom.js';
import { WORKLOADS } from './kinds.js';
import { sum } from './course.js';
import { bar, curve, dot, kind, what } from './parts.js';
import { numbers } from './why/workload.js';
import { age, amount, quantity } from './words.js';

const items = new WeakMap();

/** The item for an object. It stays the same until the object changes. */
export function item(plural, object) {
  if (!items.has(object)) items.set(object, { plural, object });
  return items.get(object);
}

const name = {
  id: 'name',
  title: 'Name',
  width: 'minmax(11rem, 2fr)',
  order: ({ object }) => object.metadata.name,
};
const space = {
  id: 'space',
  title: 'Namespace',
  width: 'minmax(5rem, 0.8fr)',
  cell: ({ object }) => object.metadata.namespace,
  order: ({ object }) => object.metadata.namespace,
};
const since = {
  id: 'age',
  title: 'Age',
  width: '3.5rem',
  cell: ({ object }) => age(object.metadata.creationTimestamp),
  order: ({ object }) => -Date.parse(object.metadata.creationTimestamp),
};

/** The states by which a list can be filtered, the most urgent first. */
export const LEVELS = { bad: 'Failing', warn: 'Warning', wait: 'Waiting', ok: 'Healthy', done: 'Completed' };
const RANKS = Object.keys(LEVELS);

/**
 * Describes the lists: the `kinds` of objects, a filter `has`, the `columns`, the initial `sort` column, and the names
 * of states if they differ from `LEVELS`.
 */
export function lists(app) {
  const state = (one) => app.cluster.state(one.plural, one.object);
  const named = { ...name, cell: (one) => [dot(state(one)), one.object.metadata.name] };
  const status = {
    id: 'state',
    title: 'Status',
    width: 'minmax(8rem, 1.4fr)',
    cell: (one) => what(state(one)),
    order: (one) => `${RANKS.indexOf(state(one).level)} ${state(one).what}`,
  };
  return {
    pods: { label: 'Pods', kinds: ['pods'], sort: 'name', columns: [named, status, ...pods(app), space, since] },
    workloads: {
      label: 'Workloads',
      kinds: WORKLOADS,
      // Workloads that belong to another one are not listed.
      has: (one) => !app.cluster.owner(one.object),
      sort: 'name',
      columns: [named, status, ...workloads(), space, since],
    },
    services: { label: 'Services', kinds: ['services'], sort: 'name', columns: [named, status, ...services(app), space, since] },
    nodes: { label: 'Nodes', kinds: ['nodes'], sort: 'name', columns: [named, status, ...nodes(app), since] },
    events: { label: 'Events', kinds: ['events'], sort: '-time', levels: { warn: 'Warnings', ok: 'Normal' }, columns: events() },
  };
}

function pods({ figures }) {
  const usage = (resource, title) => ({
    id: resource,
    title,
    width: '4.5rem',
    cell: (one) => {
      const used = figures.pods.get(keyOf(one.object))?.[resource];
      return used === undefined ? '' : amount(used, resource);
    },
    order: (one) => figures.pods.get(keyOf(one.object))?.[resource] ?? -1,
  });
  const restarts = ({ object }) => (object.status?.containerStatuses ?? []).reduce((sum, one) => sum + one.restartCount, 0);
  return [
    { id: 'restarts', title: 'Restarts', width: '4.5rem', cell: (one) => restarts(one) || '', order: restarts },
    usage('cpu', 'CPU'),
    usage('memory', 'Memory'),
    {
      id: 'node',
      title: 'Node',
      width: 'minmax(5rem, 1fr)',
      cell: ({ object }) => object.spec?.nodeName,
      order: ({ object }) => object.spec?.nodeName ?? '',
    },
  ];
}

function workloads() {
  const share = ({ plural, object }) => numbers(kind(plural), object);
  return [
    {
      id: 'ready',
      title: 'Ready',
      width: '7rem',
      cell: (one) => one.plural !== 'cronjobs' && bar(share(one).ready, share(one).wanted, `${share(one).ready}/${share(one).wanted}`),
      order: (one) => share(one).ready,
    },
    { id: 'kind', title: 'Kind', width: '6.5rem', cell: ({ plural }) => kind(plural), order: ({ plural }) => plural },
  ];
}

/** The total traffic of all ports of a service. */
export function traffic({ figures }, { spec = {} }) {
  const flows = (spec.ports ?? []).map((port) => figures.traffic.get(`${spec.clusterIP}:${port.port}`)).filter(Boolean);
  if (flows.length === 0) return undefined;
  const all = (field) => flows.reduce((total, flow) => total + flow[field], 0);
  return { rate: all('rate'), open: all('open'), refused: all('refused'), course: sum(flows.map((flow) => flow.course)) };
}

function services(app) {
  const flow = (one) => traffic(app, one.object);
  return [
    {
      id: 'address',
      title: 'Cluster IP',
      width: 'minmax(9rem, 1.2fr)',
      cell: ({ object: { spec = {} } }) => `${spec.clusterIP ?? ''}:${(spec.ports ?? []).map((port) => port.port).join(',')}`,
      order: ({ object }) => object.spec?.clusterIP ?? '',
    },
    {
      id: 'traffic',
      title: 'Connections',
      width: '9rem',
      cell: (one) => flow(one) && [curve(flow(one).course), h('span', { class: 'number' }, `${amount(flow(one).rate)}/s`)],
      order: (one) => flow(one)?.rate ?? -1,
    },
  ];
}

/** How much of a resource the pods of a node request, and how much the node has. */
export function taken({ cluster }, { metadata, status }, resource) {
  const total = quantity(status?.allocatable?.[resource]);
  const used = cluster.used(metadata.name, resource);
  return bar(used, total, `${amount(used, resource)} / ${amount(total, resource)}`, true);
}

function nodes(app) {
  const column = (id, title) => ({
    id,
    title,
    width: 'minmax(12.5rem, 1fr)',
    cell: ({ object }) => taken(app, object, id),
    order: ({ object }) => app.cluster.used(object.metadata.name, id),
  });
  return [column('pods', 'Pods'), column('cpu', 'CPU requested'), column('memory', 'Memory requested')];
}

function events() {
  const about = ({ object }) => `${object.involvedObject?.kind ?? ''} ${object.involvedObject?.name ?? ''}`;
  const level = (one) => ({ level: levelOf(undefined, one) });
  return [
    { id: 'time', title: 'Last seen', width: '5.5rem', cell: (one) => age(lastTime(one.object)), order: (one) => Date.parse(lastTime(one.object)) },
    { id: 'name', title: 'Object', width: 'minmax(10rem, 1.2fr)', cell: (one) => [dot(level(one)), about(one)], order: about },
    { id: 'reason', title: 'Reason', width: 'minmax(9.5rem, 0.6fr)', cell: ({ object }) => object.reason, order: ({ object }) => object.reason ?? '' },
    { id: 'message', title: 'Message', width: 'minmax(12rem, 3fr)', cell: ({ object }) => h('span', { title: object.message }, object.message) },
    { id: 'count', title: 'Count', width: '3.5rem', cell: ({ object }) => object.count ?? 1, order: ({ object }) => object.count ?? 1 },
  ];
}

/** The level of an item in a list. */
export function levelOf(app, { plural, object }) {
  if (plural === 'events') return object.type === 'Warning' ? 'warn' : 'ok';
  return app.cluster.state(plural, object).level ?? 'ok';
}

/** Whether an object matches all search words. */
export function matches(app, one, words) {
  if (words.length === 0) return true;
  const { metadata, spec, involvedObject, message, reason } = one.object;
  const state = one.plural === 'events' ? '' : app.cluster.state(one.plural, one.object).what;
  const text = [
    metadata.namespace, metadata.name, spec?.nodeName, state, kind(one.plural), involvedObject?.kind, involvedObject?.name, reason, message,
  ].join(' ').toLowerCase();
  return words.every((word) => text.includes(word));
}
