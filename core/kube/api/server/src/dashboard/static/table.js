// A list of any length, in which only the visible rows exist as elements.
//
// A column is `{ id, title, width, cell(item), order(item) }`; without `order`, the list cannot be sorted by it. On
// narrow screens a row has two lines: the style sheet places the cells by the ids of their columns. The rows are
// already sorted: see `roster.js`.

import { draw, element, h } from './dom.js';

/** Additional rows above and below the visible ones, so that scrolling shows no gaps. */
const SPARE = 6;

const words = new Intl.Collator('en', { numeric: true });
const compare = (one, other) => (typeof one === 'string' ? words.compare(one, other) : one - other);

let tables = 0;

export class Table {
  #columns;
  #open;
  #sorted;
  #empty = '';
  /** The sorted rows: `{ key, order, item }`. */
  #shown = [];
  #sort;
  #down;
  /** The key of the row that is selected with the arrow keys. */
  #current;
  #selected;
  #rows;
  #head;
  #scroller;
  #id = `table-${(tables += 1)}`;

  /**
   * Calls `open(item)` for a chosen row, and `sorted()` when the user changes the order. `sort` is the id of a column,
   * with a leading `-` for descending order.
   */
  constructor({ label, columns, open, sort, sorted }) {
    this.#columns = columns;
    this.#open = open;
    this.#sorted = sorted;
    this.#down = sort.startsWith('-');
    this.#sort = sort.replace('-', '');
    this.#head = element(h('div', { class: 'head', role: 'row' }));
    this.#rows = element(h('div', { class: 'rows', role: 'rowgroup' }));
    this.#scroller = element(h('div', { class: 'scroller', tabindex: '-1', role: 'presentation' }, this.#rows));
    this.element = element(h('section', { class: 'table', tabindex: '0', role: 'grid', 'aria-label': label }, this.#head, this.#scroller));
    this.element.style.setProperty('--columns', columns.map((column) => column.width).join(' '));
    this.#scroller.onscroll = () => this.#paint();
    this.element.onkeydown = (event) => this.#press(event);
    new ResizeObserver(() => this.#paint()).observe(this.#scroller);
  }

  focus() {
    this.element.focus();
  }

  get #height() {
    return parseFloat(getComputedStyle(this.element).getPropertyValue('--row'));
  }

  /** The value by which an item is sorted. */
  order(item) {
    return this.#columns.find((one) => one.id === this.#sort).order(item);
  }

  /** Compares two rows by `order`, then by `key`. */
  by = (one, other) => (this.#down ? -1 : 1) * compare(one.order, other.order) || compare(one.key, other.key);

  /** Shows these rows, or the text `empty` if there are none. `selected` is the key of the object in the details. */
  update(rows, selected, empty) {
    this.#shown = rows;
    this.#selected = selected;
    this.#empty = empty;
    this.#header();
    this.#paint();
  }

  #header() {
    draw(this.#head, this.#columns.map((column) => {
      const sorted = column.id === this.#sort && (this.#down ? 'descending' : 'ascending');
      const choose = column.order && (() => {
        this.#down = column.id === this.#sort && !this.#down;
        this.#sort = column.id;
        this.#sorted();
      });
      const title = choose ? h('button', { onclick: choose }, column.title) : column.title;
      return h('div', { class: `cell ${column.id}`, role: 'columnheader', 'aria-sort': sorted }, title);
    }));
  }

  #paint() {
    const height = this.#height;
    const { scrollTop, clientHeight } = this.#scroller;
    const first = Math.max(0, Math.floor(scrollTop / height) - SPARE);
    const last = Math.min(this.#shown.length, Math.ceil((scrollTop + clientHeight) / height) + SPARE);
    this.element.setAttribute('aria-rowcount', this.#shown.length);
    this.#rows.style.setProperty('height', `${this.#shown.length * height}px`);
    const rows = this.#shown.slice(first, last).map((row, at) => this.#row(row, first + at, height));
    draw(this.#rows, rows, this.#shown.length === 0 && h('p', { class: 'empty' }, this.#empty));
  }

  #row({ key, item }, at, height) {
    const props = {
      key,
      id: `${this.#id}-${key}`,
      class: `row${key === this.#current ? ' current' : ''}`,
      role: 'row',
      'aria-rowindex': at + 1,
      'aria-selected': key === this.#selected ? 'true' : 'false',
      style: { transform: `translateY(${at * height}px)` },
      onclick: () => {
        this.#current = key;
        this.#open(item);
      },
    };
    const cell = (column) => h('div', { class: `cell ${column.id}`, role: 'gridcell' }, column.cell(item));
    return h('div', props, this.#columns.map(cell));
  }

  #press(event) {
    const page = Math.max(1, Math.floor(this.#scroller.clientHeight / this.#height) - 1);
    const steps = {
      ArrowDown: 1, j: 1, ArrowUp: -1, k: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity,
    };
    if (event.ctrlKey || event.metaKey || event.altKey || this.#head.contains(event.target)) return;
    const at = this.#shown.findIndex(({ key }) => key === this.#current);
    if (event.key in steps && this.#shown.length > 0) {
      this.#move(Math.min(this.#shown.length - 1, Math.max(0, at + steps[event.key])));
    } else if (event.key === 'Enter' && at >= 0) {
      this.#open(this.#shown[at].item);
    } else return;
    event.preventDefault();
    event.stopPropagation();
  }

  #move(to) {
    const height = this.#height;
    const { scrollTop, clientHeight } = this.#scroller;
    this.#current = this.#shown[to].key;
    if (to * height < scrollTop) this.#scroller.scrollTop = to * height;
    if ((to + 1) * height > scrollTop + clientHeight) this.#scroller.scrollTop = (to + 1) * height - clientHeight;
    this.element.setAttribute('aria-activedescendant', `${this.#id}-${this.#current}`);
    this.#paint();
  }
}
