// The sorted rows of a list. Only rows that have changed are checked, so a list of thousands costs no more than a short
// one. Rows may also depend on the time and on other objects, so all are checked again from time to time, a few at
// once. Pure.

/** From this many changes on, the whole list is sorted; fewer are inserted one by one. */
const MANY = 30;

export class Roster {
  /** The visible rows. */
  rows = [];
  /** The number of rows in each state, including hidden ones. */
  numbers = {};
  #all = new Map();
  #judge;
  #by;
  #turn;

  /**
   * `judge(key)` returns the current row `{ key, item, order, level, shown }`, or nothing if it is gone. `level` is the
   * state for which it counts, if any. `by` compares two rows by `order` and `key`.
   */
  constructor(judge, by) {
    this.#judge = judge;
    this.#by = by;
  }

  /** The number of rows, including hidden ones. */
  get size() {
    return this.#all.size;
  }

  /** Checks the rows with these keys. */
  look(keys) {
    const gone = [];
    const fresh = [];
    for (const key of keys) {
      const old = this.#all.get(key);
      const now = this.#judge(key);
      if (old && now && old.level === now.level && old.shown === now.shown && Object.is(old.order, now.order)) {
        old.item = now.item;
        continue;
      }
      if (now) this.#all.set(key, now);
      else this.#all.delete(key);
      this.#count(old, -1);
      this.#count(now, 1);
      if (old?.shown) gone.push(old);
      if (now?.shown) fresh.push(now);
    }
    this.#leave(gone);
    this.#enter(fresh);
  }

  /** Checks the next rows. Repeated calls check all of them in turn. */
  turn(number) {
    const keys = [];
    this.#turn ??= this.#all.keys();
    while (keys.length < number) {
      const { value, done } = this.#turn.next();
      if (done) {
        this.#turn = undefined;
        break;
      }
      keys.push(value);
    }
    this.look(keys);
  }

  #count(row, more) {
    if (row?.level === undefined) return;
    const number = (this.numbers[row.level] ?? 0) + more;
    if (number > 0) this.numbers[row.level] = number;
    else delete this.numbers[row.level];
  }

  #leave(rows) {
    if (rows.length > MANY) {
      const gone = new Set(rows);
      this.rows = this.rows.filter((row) => !gone.has(row));
      return;
    }
    for (const row of rows) {
      const at = this.#place(row);
      // A row whose `order` cannot be compared, such as NaN, may be at another position.
      this.rows.splice(this.rows[at] === row ? at : this.rows.indexOf(row), 1);
    }
  }

  #enter(rows) {
    if (rows.length > MANY) this.rows = this.rows.concat(rows).sort(this.#by);
    else for (const row of rows) this.rows.splice(this.#place(row), 0, row);
  }

  /** The position of a row, or the one at which to insert it. */
  #place(row) {
    let [low, high] = [0, this.rows.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#by(this.rows[middle], row) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
