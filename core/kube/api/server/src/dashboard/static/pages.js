// The two pages that are not lists of objects: problems that need attention, and the members of the store.

import { ORDER } from './attention.js';
import { element, draw, h } from './dom.js';
import { command, dot, kind, link, track, what } from './parts.js';
import { member } from './why/store.js';
import { age, amount, count, quantity } from './words.js';

/** The most entries to show. The first ones are the most urgent anyway. */
const SHOWN = 200;
/** The most entries for which the last lines of a log are read. */
const READ = 20;

/** The state of the whole cluster. */
function overview({ cluster, figures }) {
  const nodes = cluster.list('nodes');
  const ready = nodes.filter((node) => cluster.state('nodes', node).level !== 'bad').length;
  const { running, pods: { objects: pods } } = cluster;
  const leader = figures.members.find((one) => one.leads);
  const known = figures.members.find((one) => one.term !== undefined);
  const tile = (title, view, one, more, ...content) => h('a', { class: 'tile', href: `#${view}` },
    h('span', { class: 'title' }, title),
    h('span', { class: 'amount' }, h('b', null, one), ` ${more}`), content);
  const taken = (title, resource) => {
    const total = nodes.reduce((sum, node) => sum + quantity(node.status?.allocatable?.[resource]), 0);
    const used = nodes.reduce((sum, node) => sum + cluster.used(node.metadata.name, resource), 0);
    return tile(title, 'nodes', `${Math.round((100 * used) / (total || 1))} %`, `of ${amount(total, resource)}`, track(used, total, true));
  };
  return h('div', { class: 'overview' },
    tile('Pods running', 'pods', running.toLocaleString('en'), `of ${pods.size.toLocaleString('en')}`, track(running, pods.size)),
    nodes.length > 0 && [
      tile('Nodes ready', 'nodes', ready, `of ${nodes.length}`, track(ready, nodes.length)),
      taken('CPU requested', 'cpu'),
      taken('Memory requested', 'memory'),
    ],
    known && tile('Store leader', 'store', leader ? leader.name || leader.id : '–', `in term ${known.term}`));
}

export class Attention {
  element = element(h('section', { class: 'page attention', 'aria-label': 'Attention', tabindex: '-1' }));
  #app;

  constructor(app) {
    this.#app = app;
    this.element.onkeydown = (event) => this.#press(event);
  }

  focus() {
    (this.element.querySelector('.object a') ?? this.element).focus();
  }

  /** Arrow keys move from one entry to the next. */
  #press(event) {
    const step = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1 }[event.key];
    if (!step || event.ctrlKey || event.metaKey || event.altKey) return;
    const all = [...this.element.querySelectorAll('.object a')];
    const at = all.indexOf(event.target.closest('li')?.querySelector('.object a'));
    all[Math.max(0, at + step)]?.focus();
    event.preventDefault();
    event.stopPropagation();
  }

  update() {
    const app = this.#app;
    const { words } = app;
    const fits = (text) => words.every((word) => text.toLowerCase().includes(word));
    // On a phone, the frame has no room for this.
    const session = h('p', { class: 'session' }, app.session());
    // Without permission to see pods, the page cannot say that all is well.
    if (app.cluster.pods.state === 'refused') return draw(this.element, session);
    const store = app.figures.troubled.filter(([one, found]) => fits(`store member ${one.name} ${found.what} ${found.why}`));
    // Related problems can be grouped only after everything is loaded.
    const known = app.cluster.connection === 'loading' ? [] : app.attention;
    const all = known.filter(({ object: { metadata }, what: name, why }) => fits(`${metadata.namespace} ${metadata.name} ${name} ${why}`));
    const entries = [
      ...store.map(([one, found]) => entry(found, `store/${one.id}`, ['Store member ', h('a', { href: '#store' }, one.name || one.id)])),
      ...all.slice(0, SHOWN).map((one, at) => this.#entry(one, at)),
    ];
    entries.sort((one, other) => ORDER[one.props.class] - ORDER[other.props.class]);
    return draw(this.element,
      h('h2', { role: 'status' }, this.#headline(all.length + store.length)),
      app.cluster.pods.state !== 'loading' && overview(app),
      h('ol', { class: 'entries' }, entries),
      all.length > SHOWN && h('p', null, `and ${(all.length - SHOWN).toLocaleString('en')} more`),
      session);
  }

  #headline(number) {
    const { cluster, words } = this.#app;
    if (cluster.connection === 'loading') return 'Loading …';
    if (number > 0) return count(number, 'problem');
    return words.length > 0 ? 'No matching problems' : 'No problems';
  }

  /** The log of a failing program explains more than its exit code. */
  #told(entry, at) {
    if (at >= READ || entry.level !== 'bad' || !entry.ran) return [entry];
    const { found, lines } = this.#app.lines.explain(this.#app.cluster, entry.sample.object);
    return [lines ? { ...entry, ...found[0], since: entry.since } : entry, lines?.split('\n').at(-1)];
  }

  #entry(whole, at) {
    const app = this.#app;
    const [found, line] = this.#told(whole, at);
    const { plural, object, sample, count: number, key } = found;
    const pods = sample.plural === 'pods';
    const ran = pods && sample.object.status?.phase !== 'Pending';
    const whose = plural === 'pods' && number > 1 ? `${count(number, 'pod')}, such as` : kind(plural);
    const about = [`${whose} `, link(app, plural, object), object.metadata.namespace && h('small', null, ` in ${object.metadata.namespace}`)];
    return entry(found, key, about, line, pods && h('p', { class: 'links' },
      sample.object !== object && link(app, 'pods', sample.object, number === 1 ? 'Pod' : `One of ${number} pods`),
      ran && link(app, 'pods', sample.object, 'Logs', 'log')));
  }
}

/** A problem that needs attention: what it is, its reason, and what would help. */
function entry(found, key, about, line, ...more) {
  const [help] = found.help ?? [];
  return h('li', { key, class: found.level },
    h('p', { class: 'headline' }, dot(found), h('strong', null, what(found)), h('span', { class: 'object' }, about), h('time', null, age(found.since))),
    h('p', { class: 'why' }, found.why),
    line && h('p', { class: 'quote', title: line }, h('code', null, line)),
    help && h('p', { class: 'next' }, help.text, help.command && [' ', command(help.command)]),
    more);
}

export class Store {
  element = element(h('section', { class: 'page store', 'aria-label': 'Store', tabindex: '-1' }));
  #app;

  constructor(app) {
    this.#app = app;
  }

  focus() {
    this.element.focus();
  }

  update() {
    const { backup, members, problem, troubled } = this.#app.figures;
    const known = (value) => (value === undefined ? '–' : value.toLocaleString('en'));
    // On a phone, the table has no header: each number has its title beside it.
    const number = (title, value) => h('td', { class: 'number', 'data-title': title }, value);
    const row = (one) => {
      const found = member(one);
      return h('tr', { key: one.id },
        h('th', { scope: 'row' }, dot(found), one.name || one.id),
        h('td', null, what(found)), h('td', null, one.role ?? 'voter'),
        number('Term', known(one.term)), number('Revision', known(one.revision)), number('Lag', one.leads ? '–' : known(one.lag)));
    };
    const heads = ['Member', 'Status', 'Role', 'Term', 'Revision', 'Lag'].map((title) => h('th', { scope: 'col' }, title));
    draw(this.element,
      members.length > 0
        ? h('table', null, h('thead', null, h('tr', null, heads)), h('tbody', null, members.map(row)))
        : h('p', { class: 'calm' }, problem || 'This server does not report the members of its store.'),
      backup !== '' && h('p', null, backup),
      troubled.map(([one, found]) => h('p', null,
        h('strong', null, one.name || one.id), `: ${found.why} `, found.help.map((help) => help.text).join(' '))));
  }
}
