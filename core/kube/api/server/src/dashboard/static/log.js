// The log of a pod, followed while it runs.
//
// Invariant: an interrupted connection or session neither loses lines nor shows them twice.

import { ApiError } from './api.js';
import { draw, element, h } from './dom.js';
import { containers } from './why/pod.js';

/** The number of lines to request at first and, below, to keep at most. */
const FIRST = 1000;
const KEPT = 5000;
const PAUSE = 1000;
/** The number of containers' runs whose last lines are remembered. */
const RUNS = 200;

/** Control sequences for colours and cursor movements, which only a terminal understands. */
const CONTROL = /\x1b(\[[0-9;?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)?|[@-Z\\-_])|[\x00-\x08\x0b-\x1f]/g;

export const logPath = ({ metadata }, options) =>
  `api/v1/namespaces/${encodeURIComponent(metadata.namespace)}/pods/${encodeURIComponent(metadata.name)}/log?${new URLSearchParams(options)}`;

/** The fraction of a timestamp, which has up to nine digits. */
const fraction = (time) => (/\.(\d+)/.exec(time)?.[1] ?? '').padEnd(9, '0');

/** Whether a timestamp is later than another one. */
function isLater(one, other) {
  const difference = Date.parse(one) - Date.parse(other);
  return difference === 0 ? fraction(one) > fraction(other) : difference > 0;
}

/** The last lines of terminated containers, fetched once for each run. */
export class LastLines {
  #api;
  #changed;
  #found = new Map();

  constructor(api, changed) {
    this.#api = api;
    this.#changed = changed;
  }

  /** Explains the problem of a pod, with the last lines of the failed program as soon as they are known. */
  explain(cluster, pod) {
    const found = cluster.explain(pod);
    const failed = found.find((one) => one.ran && one.level === 'bad');
    const lines = failed && this.#get(pod, failed.container);
    return { found: lines ? cluster.explain(pod, lines) : found, lines };
  }

  /** The lines, if they are known. Otherwise requests them, and calls `changed` when they arrive. */
  #get(pod, container) {
    const run = containers(pod).find((one) => one.name === container)?.restartCount ?? 0;
    const key = `${pod.metadata.uid}/${container}/${run}`;
    if (!this.#found.has(key)) {
      if (this.#found.size >= RUNS) this.#found.delete(this.#found.keys().next().value);
      this.#found.set(key, '');
      this.#read(pod, container).then((text) => {
        this.#found.set(key, text);
        this.#changed();
      }, () => {}); // Without a log there are still the other reasons.
    }
    return this.#found.get(key);
  }

  async #read(pod, container) {
    const ask = async (more) => {
      const answer = await this.#api.fetch(logPath(pod, { container, tailLines: 15, ...more }));
      return (await answer.text()).replace(CONTROL, '').trim();
    };
    return (await ask({})) || ask({ previous: true });
  }
}

export class LogView {
  #app;
  #pod;
  #lines = [];
  #last = '';
  #words = [];
  #abort;
  #options = { container: '', previous: false, wrap: true, times: false };
  #bar = element(h('div', { class: 'toolbar' }));
  #text = element(h('div', { class: 'text', tabindex: '0', role: 'log', 'aria-label': 'Logs' }));
  #state = element(h('p', { class: 'note', role: 'status' }));
  element = element(h('div', { class: 'log wrap' }, this.#bar, this.#text, this.#state));

  constructor(app, pod) {
    this.#app = app;
    this.#pod = pod;
    const all = containers(pod);
    const failed = all.find((one) => one.state?.waiting || one.state?.terminated?.exitCode);
    const first = pod.spec.containers[0].name;
    this.#options.container = failed?.name ?? first;
    this.#begin();
  }

  stop() {
    this.#abort?.abort();
  }

  focus() {
    this.#text.focus();
  }

  /** Starts again from the beginning, with other options. */
  #begin(options = {}) {
    Object.assign(this.#options, options);
    this.stop();
    this.#lines = [];
    this.#last = '';
    this.#text.replaceChildren();
    this.#abort = new AbortController();
    this.#controls();
    this.#follow(this.#abort.signal);
  }

  #controls() {
    const { container, previous, wrap, times } = this.#options;
    const { containers: main, initContainers = [] } = this.#pod.spec;
    const names = [...initContainers, ...main].map((one) => one.name);
    const check = (title, checked, change) =>
      h('label', null, h('input', { type: 'checkbox', checked, onchange: ({ target }) => change(target.checked) }), title);
    draw(this.#bar,
      names.length > 1 && h('select', { 'aria-label': 'Container', value: container, onchange: ({ target }) => this.#begin({ container: target.value }) },
        names.map((name) => h('option', { value: name, selected: name === container }, name))),
      h('input', { type: 'search', placeholder: 'Find', 'aria-label': 'Find in logs', oninput: ({ target }) => this.#find(target.value) }),
      check('Previous run', previous, (on) => this.#begin({ previous: on })),
      check('Wrap', wrap, (on) => {
        this.#options.wrap = on;
        this.element.classList.toggle('wrap', on);
      }),
      check('Timestamps', times, (on) => {
        this.#options.times = on;
        this.#redraw();
      }));
  }

  async #follow(signal) {
    const { container, previous } = this.#options;
    while (!signal.aborted) {
      // After an interruption, all new lines are requested, however many there are.
      const from = this.#last ? { sinceTime: this.#last } : { tailLines: FIRST };
      const query = { container, timestamps: true, follow: !previous, previous, ...from };
      try {
        this.#say('');
        const answer = await this.#app.api.fetch(logPath(this.#pod, query), { signal });
        await this.#read(answer.body, signal);
        if (previous || !this.#goesOn()) return this.#say(this.#lines.length > 0 ? 'End of the log' : 'The log is empty.');
      } catch (error) {
        if (signal.aborted) return undefined;
        this.#say(error.message);
        if (!this.#passes(error)) return undefined;
      }
      await new Promise((done) => { setTimeout(done, PAUSE); });
    }
    return undefined;
  }

  /** Whether a repeated request may succeed: the server may have no leader, or the program has not started yet. */
  #passes(error) {
    if (!(error instanceof ApiError) || error.code >= 500) return true;
    return error.code === 400 && !this.#options.previous && this.#goesOn();
  }

  #goesOn() {
    const key = `${this.#pod.metadata.namespace}/${this.#pod.metadata.name}`;
    const phase = this.#app.cluster.get('pods', key)?.status?.phase;
    return phase === 'Running' || phase === 'Pending';
  }

  #say(note) {
    draw(this.#state, note);
  }

  async #read(body, signal) {
    const reader = body.pipeThrough(new TextDecoderStream()).getReader();
    const from = this.#last;
    let rest = '';
    for (;;) {
      const { done, value } = await reader.read();
      if (signal.aborted) return;
      const lines = (rest + (value ?? '')).split('\n');
      rest = done ? '' : lines.pop();
      this.#add(lines.filter(Boolean).map(split).filter((line) => !from || isLater(line.time, from)));
      if (done) return;
    }
  }

  #add(lines) {
    if (lines.length === 0) return;
    this.#last = lines.at(-1).time;
    this.#lines.push(...lines);
    const { scrollTop, scrollHeight, clientHeight } = this.#text;
    const atEnd = scrollTop + clientHeight > scrollHeight - 40;
    this.#text.append(...lines.filter((line) => this.#fits(line)).map((line) => this.#line(line)));
    if (this.#lines.length > KEPT) {
      this.#lines.splice(0, this.#lines.length - KEPT);
      while (this.#text.childElementCount > KEPT) this.#text.firstChild.remove();
    }
    if (atEnd) this.#text.scrollTop = this.#text.scrollHeight;
  }

  #fits({ text }) {
    const low = text.toLowerCase();
    return this.#words.every((word) => low.includes(word));
  }

  #find(text) {
    this.#words = text.toLowerCase().split(/\s+/).filter(Boolean);
    this.#redraw();
  }

  #redraw() {
    this.#text.replaceChildren(...this.#lines.filter((line) => this.#fits(line)).map((line) => this.#line(line)));
    this.#text.scrollTop = this.#text.scrollHeight;
  }

  #line({ time, text }) {
    const level = /\b(error|fatal|panic(ked)?|exception)\b/i.test(text) ? 'bad' : /\bwarn(ing)?\b/i.test(text) ? 'warn' : '';
    return element(h('div', { class: level }, this.#options.times && h('time', null, `${time} `), text || ' '));
  }
}

/** The time and the text of a line. */
function split(line) {
  const blank = line.indexOf(' ');
  return { time: line.slice(0, blank), text: line.slice(blank + 1).replace(CONTROL, '') };
}
