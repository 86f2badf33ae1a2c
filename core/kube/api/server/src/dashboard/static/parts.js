// Small elements that lists and details have in common.

import { keyOf } from './collection.js';
import { h } from './dom.js';
import { KINDS } from './kinds.js';
import { write } from './place.js';

/** A dot in the colour of a finding's level, with a label for screen readers. */
export const dot = (found) =>
  h('span', { class: `dot ${found?.level ?? 'ok'}`, role: 'img', 'aria-label': LEVELS[found?.level] ?? 'healthy' });

const LEVELS = { bad: 'failing', warn: 'warning', wait: 'waiting', done: 'completed' };

/** The short text of a finding, in its colour. */
export const what = (found) => h('span', { class: `what ${found.level ?? 'ok'}`, title: found.why || false }, found.what);

/** A link that opens an object beside the current list. */
export function link(app, plural, object, text = object.metadata.name, tab) {
  return h('a', { href: write({ ...app.place, plural, key: keyOf(object), tab }) }, text);
}

export const kind = (plural) => KINDS[plural][1];

/** A bar for how much of something exists or, with `takes`, is used. In that case, nearly all is shown as a problem. */
export function bar(used, total, text, takes = false) {
  return h('span', { class: 'bar' }, track(used, total, takes), h('span', { class: 'number' }, text));
}

/** The bar without its text. */
export function track(used, total, takes = false) {
  const share = total > 0 ? Math.min(1, used / total) : 0;
  const fill = h('span', { class: takes && share > 0.9 ? 'full' : '', style: { width: `${(share * 100).toFixed(1)}%` } });
  return h('span', { class: 'track' }, fill);
}

/** The latest values of a time series, as small as a word. */
export function curve(course) {
  const rates = course.slice(-60).map(({ value }) => value);
  const most = Math.max(1, ...rates);
  const point = (rate, at) => `${at === 0 ? 'M' : 'L'}${(60 - rates.length + at).toFixed(0)} ${(15 - (rate / most) * 14).toFixed(1)}`;
  return h('svg', { class: 'curve', viewBox: '0 0 60 16', 'aria-hidden': 'true' }, h('path', { d: rates.map(point).join('') }));
}

/** A command that a click copies. */
export function command(text) {
  const copy = async ({ currentTarget: button }) => {
    try {
      await navigator.clipboard.writeText(text);
      button.dataset.copied = 'yes';
      setTimeout(() => delete button.dataset.copied, 1500);
    } catch {
      // Without TLS there is no clipboard: the text is selected, to be copied by hand.
      getSelection().selectAllChildren(button.previousSibling);
    }
  };
  return h('span', { class: 'command' }, h('code', null, text), h('button', { onclick: copy, title: 'Copy' }, 'Copy'));
}

/** The complete text of a finding. */
export function explained(found) {
  const help = (found.help ?? []).map((one) => h('li', null, one.text, one.command && [' ', command(one.command)]));
  return h('div', { class: `finding ${found.level}` },
    h('p', { class: 'headline' }, dot(found), found.what),
    found.why && h('p', null, found.why),
    help.length > 0 && h('ul', { class: 'help' }, help));
}
