// An index of objects by what they refer to, such as the pods of a node. Pure.
//
// Invariant: nothing remains of deleted objects, however long the page is open.

export class References {
  #of;
  #found = new Map();

  /** `of(object)` returns the names to which an object refers: one, several, or none. */
  constructor(of) {
    this.#of = of;
  }

  /** Replaces `old` by `now` for the object with this key; either may be missing. */
  change(key, old, now) {
    const [before, after] = [this.#names(old), this.#names(now)];
    for (const name of before) if (!after.includes(name)) this.#remove(name, key);
    for (const name of after) {
      if (!this.#found.has(name)) this.#found.set(name, new Map());
      this.#found.get(name).set(key, now);
    }
  }

  /** The objects that refer to a name. */
  get(name) {
    return [...(this.#found.get(name)?.values() ?? [])];
  }

  /** The number of names to which objects refer. */
  get size() {
    return this.#found.size;
  }

  #names(object) {
    return object ? [this.#of(object)].flat().filter(Boolean) : [];
  }

  #remove(name, key) {
    const found = this.#found.get(name);
    found?.delete(key);
    if (found?.size === 0) this.#found.delete(name);
  }
}
