// Figures that cannot be watched and are polled instead: resource usage, and the server's metrics.

import { longer } from './course.js';
import { backup, member, members, samples } from './why/store.js';
import { quantity } from './words.js';

/** The polling intervals in milliseconds: while a list shows these figures, and otherwise. */
const CLOSE = 2000;
const USUAL = 10_000;

export class Figures {
  /** `{ cpu, memory }` by the key of a pod, and by the name of a node. */
  pods = new Map();
  nodes = new Map();
  members = [];
  /** A sentence on the scheduled backups of this server; empty if it takes none. */
  backup = '';
  /** `{ open, refused, rate, course }` by an address such as `127.1.128.1:80`. */
  traffic = new Map();
  /** The reason why there are no metrics (yet). */
  problem = 'Loading …';
  /** Whether an open list depends on these figures. */
  closely = false;
  #api;
  #changed;
  #stopped = false;
  #refused = new Set();
  #wake = () => {};

  constructor(api, changed) {
    this.#api = api;
    this.#changed = changed;
  }

  /** The members with a problem, each with its finding. */
  get troubled() {
    return this.members.map((one) => [one, member(one)]).filter(([, found]) => found.level !== 'ok');
  }

  stop() {
    this.#stopped = true;
    this.#wake();
  }

  /** Starts again for another user. */
  forget() {
    this.#refused.clear();
    for (const known of [this.pods, this.nodes, this.traffic]) known.clear();
    this.members = [];
    this.backup = '';
    this.#wake();
  }

  /** Polls more often while `closely`, and at once when that begins. */
  look(closely) {
    if (closely && !this.closely) this.#wake();
    this.closely = closely;
  }

  async run() {
    while (!this.#stopped) {
      if (!document.hidden) {
        await Promise.all([
          this.#ask('apis/metrics.k8s.io/v1beta1/pods', '{"items":[]}', (text) => { this.pods = usage(JSON.parse(text)); }),
          this.#ask('apis/metrics.k8s.io/v1beta1/nodes', '{"items":[]}', (text) => { this.nodes = usage(JSON.parse(text)); }),
          this.#ask('metrics', '', (text) => this.#read(samples(text, 'quorate_'))),
        ]);
        if (!this.#stopped) this.#changed();
      }
      await new Promise((done) => {
        this.#wake = done;
        setTimeout(done, this.closely ? CLOSE : USUAL);
      });
    }
  }

  /** Requests a path. Without the permission, the result is `nothing`, and the path is not requested again. */
  async #ask(path, nothing, read) {
    if (this.#refused.has(path)) return;
    try {
      read(await (await this.#api.fetch(path)).text());
      if (path === 'metrics') this.problem = '';
    } catch (error) {
      if (path === 'metrics') this.problem = error.message;
      if (![403, 404].includes(error.code)) return;
      this.#refused.add(path);
      read(nothing);
    }
  }

  #read(found) {
    this.members = members(found);
    this.backup = backup(found);
    const now = Date.now();
    const next = new Map();
    const of = (address) => {
      if (!next.has(address)) next.set(address, { total: 0, open: 0, refused: 0, rate: 0, course: [], at: now });
      return next.get(address);
    };
    for (const { name, labels, value } of found) {
      if (name === 'quorate_service_connections_total') of(labels.address).total = value;
      if (name === 'quorate_service_refused_total') of(labels.address).refused = value;
      if (name === 'quorate_service_open_connections') of(labels.address).open = value;
    }
    for (const [address, flow] of next) {
      const before = this.traffic.get(address);
      if (!before) continue;
      flow.rate = Math.max(0, (flow.total - before.total) / ((now - before.at) / 1000));
      flow.course = longer(before.course, flow.rate, now);
    }
    this.traffic = next;
  }
}

function usage({ items }) {
  const found = new Map();
  for (const { metadata, containers, usage: own } of items) {
    const all = own ? [own] : containers.map((one) => one.usage);
    const sum = (resource) => all.reduce((total, one) => total + quantity(one[resource]), 0);
    const key = metadata.namespace ? `${metadata.namespace}/${metadata.name}` : metadata.name;
    found.set(key, { cpu: sum('cpu'), memory: sum('memory') });
  }
  return found;
}
