// A plot of the last minutes, with its scale.

import { h } from './dom.js';
import { amount } from './words.js';

/** The period that it shows, in milliseconds. */
const SPAN = 180_000;
/** The coordinates of the drawing, whatever its size on the page. */
const WIDTH = 300;
const HEIGHT = 60;

/** The next round number, which keeps the scale stable. */
function ceiling(value) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, value)));
  return [1, 2, 5, 10].map((factor) => factor * unit).find((round) => round >= value);
}

/** Draws a time series: see `course.js`. Whole numbers are drawn as `steps`. */
export function chart(title, course, { steps = false, now = Date.now() } = {}) {
  const seen = course.filter(({ at }) => now - at <= SPAN);
  const most = Math.max(0, ...seen.map(({ value }) => value));
  const top = ceiling(most);
  const x = ({ at }) => (WIDTH * (1 - (now - at) / SPAN)).toFixed(1);
  const y = ({ value }) => (HEIGHT * (1 - value / top)).toFixed(1);
  const to = steps ? (point) => `H${x(point)}V${y(point)}` : (point) => `L${x(point)} ${y(point)}`;
  const line = seen.map((point, at) => (at === 0 ? `M${x(point)} ${y(point)}` : to(point))).join('');
  const area = line && `${line}V${HEIGHT}H${x(seen[0])}z`;
  return h('figure', { class: 'chart', key: title },
    h('figcaption', null, title, h('b', { class: 'number' }, seen.length > 0 ? amount(seen.at(-1).value) : '–')),
    h('div', { class: 'plot' },
      h('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title}: maximum ${amount(most)} in the last three minutes` },
        h('path', { class: 'area', d: area }), h('path', { class: 'course', d: line })),
      h('span', { class: 'top' }, amount(top))),
    h('p', { class: 'axis' }, h('span', null, '3 min ago'), h('span', null, 'now')));
}
