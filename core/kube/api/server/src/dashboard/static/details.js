// The summary of an object: the explanation of its state, then related objects.

import { keyOf } from './collection.js';
import { chart } from './chart.js';
import { lastTime } from './cluster.js';
import { h } from './dom.js';
import { WORKLOADS } from './kinds.js';
import { LEVELS, taken, traffic } from './lists.js';
import { bar, dot, explained, kind, link, what } from './parts.js';
import { containers, state } from './why/pod.js';
import { numbers } from './why/workload.js';
import { age, amount, count } from './words.js';

/** The most pods of a workload or node to list, those with the worst state first. */
const LISTED = 100;
const ORDER = Object.keys(LEVELS);

/** The summary of an object. */
export function summary(app, plural, object) {
  const parts = { pods: pod, nodes: node, services: service }[plural] ?? (WORKLOADS.includes(plural) ? workload : other);
  return [
    parts(app, object, plural),
    facts(app, plural, object),
    events(app, object),
  ];
}

const section = (title, ...content) => h('section', { key: title }, h('h3', null, title), content);

function why(found) {
  return h('section', { class: 'why', key: 'why' }, h('h3', null, 'Status'), found.map(explained));
}

function pod(app, object) {
  const { found, lines } = app.lines.explain(app.cluster, object);
  const now = state(object, found);
  return [
    why(found.length > 0 ? found : [{ ...now, why: WELL[now.level] }]),
    lines && section('Last log lines', h('pre', { class: 'last' }, lines),
      h('p', null, link(app, 'pods', object, 'Full log', 'log'))),
    section('Containers', h('div', { class: 'rows' }, known(object).map((one) => container(one)))),
  ];
}

const other = (app, object, plural) => why([app.cluster.state(plural, object)]);

const WELL = { ok: 'No problems found.', done: 'It has completed successfully.', wait: 'It has not started yet.' };

/** The containers, including those without a status yet. */
function known(pod) {
  const all = containers(pod);
  return all.length > 0 ? all : pod.spec.containers.map((one) => ({ ...one, state: { waiting: { reason: 'Not started' } } }));
}

/** The names of the states of containers, as kubectl writes them. */
const STATES = { waiting: 'Waiting', running: 'Running', terminated: 'Terminated' };

function container(one) {
  const [[name, now] = ['waiting', {}]] = Object.entries(one.state ?? {});
  const since = now.startedAt ?? now.finishedAt;
  const level = { running: one.ready ? 'ok' : 'warn', terminated: now.exitCode ? 'bad' : 'done' }[name] ?? 'wait';
  return h('div', { class: 'line', key: one.name },
    h('span', { class: 'main' }, dot({ level }), one.name, one.init && h('small', null, ' init')),
    h('span', { class: 'state' }, now.reason ?? STATES[name], since && ` ${age(since)}`),
    h('span', { class: 'more' }, one.restartCount > 0 && count(one.restartCount, 'restart')),
    h('span', { class: 'wide', title: one.image }, one.image));
}

function workload(app, object, plural) {
  const pods = app.cluster.podsOf(object);
  const found = [app.cluster.state(plural, object)];
  const scaler = app.cluster.scalerOf(object);
  const sets = app.cluster.replicaSetsOf(object).filter((set) => (set.status?.replicas ?? 0) > 0 || isNew(object, set));
  return [
    why([...found, ...causes(app, pods)]),
    sets.length > 0 && section('Rollout', h('div', { class: 'rows' }, sets.sort(byRevision).map((set) => rollout(app, object, set)))),
    scaler && section('Autoscaler', explained(app.cluster.state('horizontalpodautoscalers', scaler)), load(app, object)),
    section(count(pods.length, 'pod'), podList(app, pods)),
  ];
}

/** The requests for a workload, above the number of its pods at the same time. */
function load(app, object) {
  const flows = app.cluster.servicesOf(object).map((one) => [one, traffic(app, one)]).filter(([, flow]) => flow);
  return [
    flows.map(([one, flow]) => chart(`Connections per second to ${one.metadata.name}`, flow.course)),
    chart('Ready pods', app.sizes.of(object) ?? [], { steps: true }),
  ];
}

const REVISION = 'deployment.kubernetes.io/revision';
const revision = ({ metadata }) => Number(metadata.annotations?.[REVISION] ?? 0);
const byRevision = (one, other) => revision(other) - revision(one);
const isNew = (deployment, set) => revision(set) === revision(deployment);

/** One revision of a deployment, with the number of its pods and of those that are ready. */
function rollout(app, deployment, set) {
  const { ready, wanted } = numbers('ReplicaSet', set);
  const images = set.spec.template?.spec?.containers?.map((one) => one.image).join(', ');
  return h('div', { class: 'line', key: set.metadata.name },
    h('span', { class: 'main' }, link(app, 'replicasets', set, `Revision ${revision(set)}`), isNew(deployment, set) && h('small', null, ' new')),
    bar(ready, Math.max(wanted, ready), `${ready}/${wanted} ready`),
    h('span', { class: 'wide', title: images }, images));
}

/** The problems of pods, each cause once. */
function causes(app, pods) {
  const found = new Map();
  for (const one of pods) {
    const now = app.cluster.state('pods', one);
    if (['ok', 'done'].includes(now.level)) continue;
    const known = found.get(now.what) ?? { ...now, ...told(app, one, now), pods: 0 };
    known.pods += 1;
    found.set(now.what, known);
  }
  return [...found.values()].map((one) => ({ ...one, what: `${count(one.pods, 'pod')}: ${one.what}` }));
}

/** What the log of a failing pod adds to the explanation. */
const told = (app, pod, now) => (now.ran && now.level === 'bad' ? app.lines.explain(app.cluster, pod).found[0] : {});

function podList(app, pods) {
  const rated = pods.map((one) => [app.cluster.state('pods', one), one]);
  rated.sort(([one], [other]) => ORDER.indexOf(one.level) - ORDER.indexOf(other.level));
  const line = ([found, one]) => h('div', { class: 'line', key: keyOf(one) },
    h('span', { class: 'main' }, dot(found), link(app, 'pods', one)),
    h('span', { class: 'state' }, what(found)),
    h('span', { class: 'more' }, age(one.metadata.creationTimestamp)));
  const more = pods.length - LISTED;
  return h('div', { class: 'rows' }, rated.slice(0, LISTED).map(line), more > 0 && h('p', null, `and ${more} more`));
}

/** The resources of a node, with their titles. */
const ROOM = { pods: 'Pods', cpu: 'CPU requested', memory: 'Memory requested' };

function node(app, object) {
  const pods = app.cluster.podsOn(object.metadata.name);
  const used = app.figures.nodes.get(object.metadata.name);
  const found = app.cluster.state('nodes', object);
  return [
    why([{ why: 'Pods can be scheduled to it.', ...found }]),
    section('Resources', h('dl', null,
      Object.entries(ROOM).flatMap(([resource, title]) => [h('dt', null, title), h('dd', null, taken(app, object, resource))]),
      used && [h('dt', null, 'Usage'), h('dd', null, `${amount(used.cpu)} CPU, ${amount(used.memory, 'memory')}`)])),
    section(count(pods.length, 'pod'), podList(app, pods)),
  ];
}

function service(app, object) {
  const endpoints = app.cluster.endpoints(object);
  const flow = traffic(app, object);
  const well = `It forwards connections to ${count(endpoints.filter((one) => one.ready).length, 'pod')}.`;
  const found = app.cluster.state('services', object);
  const target = (one) => {
    const pod = app.cluster.get('pods', `${object.metadata.namespace}/${one.pod}`);
    return h('div', { class: 'line' },
      h('span', { class: 'main' }, dot({ level: one.ready ? 'ok' : 'wait' }), pod ? link(app, 'pods', pod) : one.pod ?? one.address),
      h('span', { class: 'state' }, one.ready ? 'Ready' : 'Not ready'),
      h('span', { class: 'wide' }, one.ports.map((port) => `${one.address}:${port.port}`).join(' ')));
  };
  return [
    why([{ ...found, why: found.why || well }]),
    section('Traffic', flow
      ? [chart('Connections per second', flow.course), h('p', null, `${count(flow.open, 'open connection')}, ${flow.refused} refused so far`)]
      : h('p', null, app.figures.problem ? `Metrics: ${app.figures.problem}` : 'No data: agents in other processes forward this traffic.')),
    section('Endpoints', h('div', { class: 'rows' }, endpoints.map(target))),
  ];
}

function facts(app, plural, object) {
  const { metadata, spec = {}, status = {} } = object;
  const above = app.cluster.owner(object);
  const placed = spec.nodeName && app.cluster.get('nodes', spec.nodeName);
  const used = plural === 'pods' && app.figures.pods.get(keyOf(object));
  const rows = [
    ['Created', `${age(metadata.creationTimestamp)} ago`],
    above && ['Controlled by', [`${kind(above.plural)} `, link(app, above.plural, above.object)]],
    spec.nodeName && ['Node', placed ? link(app, 'nodes', placed) : spec.nodeName],
    status.podIP && ['Pod IP', status.podIP],
    used && ['Usage', `${amount(used.cpu)} CPU, ${amount(used.memory, 'memory')}`],
    spec.clusterIP && ['Cluster IP', spec.clusterIP],
    spec.unschedulable && ['Cordoned', 'yes'],
    ...Object.entries(metadata.labels ?? {}).map(([key, value]) => [key, value || '""']),
  ];
  return section('Details', h('dl', null, rows.filter(Boolean).flatMap(([name, value]) => [h('dt', null, name), h('dd', null, value)])));
}

function events(app, object) {
  const all = app.cluster.eventsOf(object).reverse();
  const line = (one) => h('div', { class: 'line', key: keyOf(one) },
    h('span', { class: 'main' }, dot({ level: one.type === 'Warning' ? 'warn' : 'ok' }), one.reason),
    h('span', { class: 'more' }, `${age(lastTime(one))}${one.count > 1 ? ` ×${one.count}` : ''}`),
    h('span', { class: 'wide' }, one.message));
  return all.length > 0 && section('Events', h('div', { class: 'rows events' }, all.map(line)));
}
