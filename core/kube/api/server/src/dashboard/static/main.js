// The page: a list, details beside it, and their common state.

import { Api } from './api.js';
import { attention } from './attention.js';
import { Cluster } from './cluster.js';
import { summary } from './details.js';
import { Sizes } from './course.js';
import { draw, h } from './dom.js';
import { Figures } from './figures.js';
import { KINDS, WORKLOADS } from './kinds.js';
import { LEVELS, item, levelOf, lists, matches } from './lists.js';
import { LastLines, LogView } from './log.js';
import { Attention, Store } from './pages.js';
import { dot, kind } from './parts.js';
import { TABS, VIEWS, read, write } from './place.js';
import { Roster } from './roster.js';
import { signIn } from './sign-in.js';
import { Table } from './table.js';
import { Terminal } from './terminal.js';
import { yaml } from './yaml.js';

/** The titles of the tabs in the details. */
const TITLES = { summary: 'Summary', log: 'Logs', terminal: 'Terminal', object: 'YAML' };

const get = (id) => document.getElementById(id);
const NAMESPACE = 'quorate.namespace';
/** The pause between two updates, as a multiple of the time that an update takes: this keeps the page responsive. */
const REST = 3;
/** The interval of updates without changes, in milliseconds: ages grow, and some states become problems with time. */
const TICK = 1000;
/** The number of rows that are checked at each tick, even if they have not changed. */
const TURN = 250;

class App {
  api = new Api(signIn, () => this.#enter());
  cluster = new Cluster(this.api, '', () => {});
  figures = new Figures(this.api, () => this.plan());
  lines = new LastLines(this.api, () => this.plan());
  sizes = new Sizes();
  place = read(location.hash);
  /** The search words, in lower case. */
  words = [];
  /** The state by which the list is filtered, if any. */
  #level;
  attention = [];
  #attended = -Infinity;
  #spaces = [];
  #pages = {};
  #lists = lists(this);
  /** The rows of the open list; none if they have to be determined again. */
  #roster;
  /** The keys of its objects that have changed since the last update. */
  #news = new Set();
  #turn = false;
  /** Log and terminal of the pod in the details. They continue while another tab is shown. */
  #tools = new Map();
  #planned = false;
  #changed = false;
  #user;
  /** Why the user is not known yet. */
  #problem = '';

  async start() {
    this.#controls();
    this.draw();
    await this.#enter();
    this.figures.run();
    setInterval(() => {
      this.sizes.note(this.cluster);
      this.#turn = true;
      this.plan();
    }, TICK);
  }

  /**
   * Determines the signed-in user, and shows what it may see. If the user is the same as before, everything continues.
   */
  async #enter() {
    const user = await this.#ask();
    const same = this.#user?.username === user.username;
    this.#user = user;
    if (same) return this.plan();
    this.#drop();
    this.figures.forget();
    this.lines = new LastLines(this.api, () => this.plan());
    return this.show(sessionStorage.getItem(NAMESPACE) ?? '');
  }

  /** Requests the user until the server answers: it may not have started yet, or have no leader. */
  async #ask() {
    for (;;) {
      try {
        const user = await this.api.user();
        this.#problem = '';
        return user;
      } catch (error) {
        this.#problem = error.message;
        this.draw();
        await new Promise((done) => { setTimeout(done, TICK); });
      }
    }
  }

  /** Shows one namespace, or all. */
  show(namespace) {
    sessionStorage.setItem(NAMESPACE, namespace);
    this.cluster.stop();
    this.cluster = new Cluster(this.api, namespace, (plural, key) => this.#note(plural, key));
    this.cluster.start();
    this.#begin();
  }

  #note(plural, key) {
    if (this.#lists[this.place.view]?.kinds.includes(plural)) this.#news.add(`${plural}/${key}`);
    this.plan();
  }

  /** Determines the rows of the list again. */
  #begin() {
    this.#roster = undefined;
    this.draw();
  }

  go(place) {
    const address = write(place);
    if (address !== location.hash) location.hash = address;
  }

  /** Schedules an update of the page, one for all changes until then. */
  plan() {
    this.#changed = true;
    if (this.#planned) return;
    this.#planned = true;
    const paint = () => {
      const begun = performance.now();
      this.#changed = false;
      this.draw();
      setTimeout(() => {
        this.#planned = false;
        if (this.#changed) this.plan();
      }, (performance.now() - begun) * REST);
    };
    if (document.hidden) setTimeout(paint, TICK);
    else requestAnimationFrame(paint);
  }

  draw() {
    this.#attend();
    this.#frame();
    this.#list();
    this.#details();
  }

  /** Finds the problems that need attention; less often if another list is open, which shows only their number. */
  #attend() {
    const now = performance.now();
    if (this.place.view !== 'attention' && now - this.#attended < TICK) return;
    this.#attended = now;
    this.attention = attention(this.cluster);
  }

  #page() {
    const { view } = this.place;
    const made = { attention: Attention, store: Store }[view];
    if (made) return (this.#pages[view] ??= new made(this));
    const { label, columns, sort } = this.#lists[view];
    return (this.#pages[view] ??= new Table({ label, columns, sort, open: (one) => this.#open(one), sorted: () => this.#begin() }));
  }

  #open({ plural, object }) {
    const { namespace, name } = object.metadata;
    if (plural !== 'events') return this.go({ ...this.place, plural, key: namespace ? `${namespace}/${name}` : name, tab: undefined });
    const { kind: about, namespace: space, name: named } = object.involvedObject ?? {};
    const found = Object.keys(KINDS).find((one) => kind(one) === about);
    return found && this.go({ ...this.place, plural: found, key: KINDS[found][2] ? `${space}/${named}` : named, tab: undefined });
  }

  #list() {
    const { view, plural, key } = this.place;
    this.figures.look(['store', 'services'].includes(view) || plural === 'services' || WORKLOADS.includes(plural));
    const page = this.#page();
    const refused = this.#refusal(view);
    if (!this.#lists[view]) {
      draw(get('list'), refused, page.element);
      return page.update();
    }
    const roster = this.#rows(page);
    draw(get('list'), refused, this.#levels(roster.numbers, this.#lists[view].levels ?? LEVELS), page.element);
    const empty = this.cluster.connection === 'loading' ? 'Loading …' : roster.size > 0 ? 'No matches' : 'Nothing here yet';
    return page.update(roster.rows, `${plural}/${key}`, !refused && empty);
  }

  /** The current rows of the open list. */
  #rows(table) {
    const { kinds } = this.#lists[this.place.view];
    if (!this.#roster) {
      this.#roster = new Roster((key) => this.#row(table, key), table.by);
      this.#roster.look(kinds.flatMap((plural) => [...this.cluster[plural].objects.keys()].map((key) => `${plural}/${key}`)));
    } else {
      this.#roster.look(this.#news);
      if (this.#turn) this.#roster.turn(TURN);
    }
    this.#news.clear();
    this.#turn = false;
    return this.#roster;
  }

  /** The row of an object, given by the plural name of its kind and its key: see `roster.js`. */
  #row(table, key) {
    const at = key.indexOf('/');
    const plural = key.slice(0, at);
    const object = this.cluster.get(plural, key.slice(at + 1));
    if (!object) return undefined;
    const one = item(plural, object);
    const { has } = this.#lists[this.place.view];
    if ((has && !has(one)) || !matches(this, one, this.words)) return { key, item: one, shown: false };
    const level = levelOf(this, one);
    return { key, item: one, level, order: table.order(one), shown: !this.#level || level === this.#level };
  }

  /** The number of rows in each state. A click filters by that state. */
  #levels(numbers, titles) {
    const button = (level, title, number) => h('button', {
      key: level ?? 'all', class: level ?? '', 'aria-pressed': String(level === this.#level),
      onclick: () => {
        this.#level = level === this.#level ? undefined : level;
        this.#begin();
      },
    }, title, h('b', null, number.toLocaleString('en')));
    const all = Object.values(numbers).reduce((sum, number) => sum + number, 0);
    const known = Object.keys(titles).filter((level) => level in numbers || level === this.#level);
    return h('div', { key: 'levels', class: 'levels', role: 'group', 'aria-label': 'Status' },
      button(undefined, 'All', all), known.map((level) => button(level, titles[level], numbers[level] ?? 0)));
  }

  /** The message for a list that the user may not see, at least not completely. */
  #refusal(view) {
    if (this.#problem) return h('p', { class: 'refused', role: 'status' }, `The cluster does not respond: ${this.#problem}`);
    const plural = { attention: 'pods', workloads: 'deployments' }[view] ?? view;
    const found = this.cluster[plural];
    if (found?.state !== 'refused') return undefined;
    const narrow = KINDS[plural][2] && !this.cluster.namespace;
    return h('p', { class: 'refused', role: 'status' }, found.problem, narrow && '. Choose a namespace that you have access to.');
  }

  #frame() {
    const store = this.figures.troubled.map(([, found]) => found);
    const all = [...this.attention, ...store];
    const bad = all.filter((one) => one.level === 'bad').length;
    document.title = `${bad > 0 ? `(${bad}) ` : ''}${location.host}`;
    for (const one of get('views').children) {
      const view = one.hash.slice(1);
      one.setAttribute('aria-current', view === this.place.view ? 'page' : 'false');
      if (view === 'attention') draw(one.lastElementChild, all.length || '');
    }
    const connection = this.#problem ? 'lost' : this.cluster.connection;
    const words = { live: 'live', loading: 'loading', lost: 'reconnecting' };
    draw(get('connection'), dot({ level: { live: 'ok', loading: 'wait', lost: 'bad' }[connection] }), words[connection]);
    draw(get('user'), this.session());
    this.#namespaces();
  }

  /** The signed-in user, and the button to sign out. */
  session() {
    const leave = () => {
      this.api.signOut();
      location.reload();
    };
    const name = this.#user?.username;
    return [h('span', { title: name }, name), this.api.token && h('button', { onclick: leave }, 'Sign out')];
  }

  #namespaces() {
    const { namespace, namespaces } = this.cluster;
    if (namespaces.state !== 'loading') this.#spaces = this.cluster.list('namespaces').map((one) => one.metadata.name).sort();
    const choose = ({ target }) => this.show(target.value.trim());
    const label = { 'aria-label': 'Namespace', onchange: choose };
    // A user who may not list namespaces has to enter the name.
    if (namespaces.state === 'refused') {
      const [field] = get('namespace').children;
      const value = field && field === document.activeElement ? field.value : namespace;
      return draw(get('namespace'), h('input', { ...label, value, placeholder: 'Namespace', autocomplete: 'off', spellcheck: 'false' }));
    }
    const names = ['', ...new Set([...this.#spaces, namespace].filter(Boolean))];
    return draw(get('namespace'), h('select', label,
      names.map((name) => h('option', { key: name, value: name, selected: name === namespace }, name || 'All namespaces'))));
  }

  #details() {
    const panel = get('details');
    const { plural, key, tab } = this.place;
    const object = plural && this.cluster.get(plural, key);
    panel.hidden = !plural;
    document.body.classList.toggle('narrowed', Boolean(plural));
    if (!plural) return draw(panel);
    const close = h('button', { class: 'close', 'aria-label': 'Close details', onclick: () => this.#close() }, '×');
    const [namespace, name] = key.includes('/') ? key.split('/') : ['', key];
    const state = object && dot(this.cluster.state(plural, object));
    const head = h('header', null,
      h('p', null, `${kind(plural)}${namespace && ` in ${namespace}`}`),
      h('h2', null, state, name), close,
      h('nav', { 'aria-label': 'Details' }, TABS.filter((one) => plural === 'pods' || !['log', 'terminal'].includes(one)).map((one) =>
        h('a', { href: write({ ...this.place, tab: one }), 'aria-current': one === tab ? 'page' : 'false' }, TITLES[one]))));
    const missing = { loading: 'Loading …', refused: 'You do not have permission to view it.' }[this.cluster[plural].state] ?? 'It no longer exists.';
    const body = this.#tab(plural, object, tab) ?? h('p', { class: 'calm' }, missing);
    return draw(panel, head, h('div', { key: `${plural}/${key}/${tab}`, class: `body ${tab}` }, body));
  }

  #tab(plural, object, tab) {
    if (tab === 'log' || tab === 'terminal') return this.#tool(object, tab);
    if (!object) return undefined;
    if (tab === 'object') return h('pre', null, yaml(object));
    return summary(this, plural, object);
  }

  /** The log or terminal of a pod. It stays readable after the pod is gone. */
  #tool(pod, tab) {
    const open = this.#tools.get(tab);
    if (!pod || open?.uid === pod.metadata.uid) return open?.view.element;
    open?.view.stop();
    const view = new { log: LogView, terminal: Terminal }[tab](this, pod);
    this.#tools.set(tab, { uid: pod.metadata.uid, view });
    return view.element;
  }

  #drop() {
    for (const { view } of this.#tools.values()) view.stop();
    this.#tools.clear();
  }

  #close() {
    this.go({ view: this.place.view });
    this.#page().focus();
  }

  #controls() {
    window.onhashchange = () => {
      const before = this.place;
      this.place = read(location.hash);
      if (before.key !== this.place.key || before.plural !== this.place.plural) this.#drop();
      if (before.view === this.place.view) return this.draw();
      this.#level = undefined;
      return this.#begin();
    };
    document.onvisibilitychange = () => { if (!document.hidden) this.draw(); };
    get('search').oninput = ({ target }) => {
      this.words = target.value.toLowerCase().split(/\s+/).filter(Boolean);
      this.#begin();
    };
    get('theme').onclick = () => {
      const dark = getComputedStyle(document.documentElement).colorScheme === 'dark';
      localStorage.setItem('quorate.theme', dark ? 'light' : 'dark');
      document.documentElement.dataset.theme = dark ? 'light' : 'dark';
    };
    get('help').onclick = () => get('keys').showModal();
    get('keys').onclick = ({ currentTarget }) => currentTarget.close();
    document.onkeydown = (event) => this.#press(event);
  }

  #press(event) {
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
    const typing = event.target.matches('input:not([type=checkbox]), textarea, select');
    if (event.key === 'Escape') {
      if (typing) event.target.blur();
      else if (this.place.plural) this.#close();
      return;
    }
    if (typing) return;
    const view = VIEWS[Number(event.key) - 1];
    const tab = { s: 'summary', l: 'log', t: 'terminal', y: 'object', o: 'object' }[event.key];
    if (event.key === '/') get('search').focus();
    else if (event.key === '?') get('keys').showModal();
    else if (view) this.go({ ...this.place, view });
    else if (tab && this.place.plural === 'pods') this.go({ ...this.place, tab });
    else if (['ArrowDown', 'j'].includes(event.key)) this.#page().focus();
    else return;
    event.preventDefault();
  }
}

const app = new App();
app.start();
