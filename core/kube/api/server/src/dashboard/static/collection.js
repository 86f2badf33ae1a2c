// All objects of a kind, kept up to date: a list in pages, then a watch from its revision on.
//
// Invariant: an object stays until the cluster reports its deletion, even while the server cannot be reached.

import { ApiError } from './api.js';

/** The number of objects in a page of a list. The first ones are shown before the last ones have arrived. */
const PAGE = 500;
/** Pauses between attempts in milliseconds. */
const PAUSES = [200, 500, 1000, 2000, 5000];
/**
 * How long to wait before a kind that the user may not see is requested again, in case a role has been granted
 * meanwhile.
 */
const REFUSED = 60_000;
/**
 * The minimum duration of a watch, in seconds. The server checks roles when a watch begins: a user who has lost a role
 * sees no new changes after this time, and then nothing at all.
 */
const TERM = 90;

/** The code of a WebSocket that ended without being closed. */
const CUT_OFF = 1006;

const wait = (pause) => new Promise((done) => { setTimeout(done, pause); });

export const keyOf = ({ metadata }) => (metadata.namespace ? `${metadata.namespace}/${metadata.name}` : metadata.name);

export class Collection {
  objects = new Map();
  /** `loading`, `live`, `lost` while the server does not answer, `refused` if the user may not see it. */
  state = 'loading';
  problem = '';
  #api;
  #path;
  #changed;
  #revision = '';
  #socket;
  #stopped = false;

  /** Calls `changed(old, now)` for each object that has changed, and `changed()` if the state of the connection has. */
  constructor(api, path, changed) {
    this.#api = api;
    this.#path = path;
    this.#changed = changed;
  }

  stop() {
    this.#stopped = true;
    this.#socket?.close();
  }

  /** Keeps the objects up to date until `stop()`. */
  async run() {
    for (let failures = 0; !this.#stopped; failures += 1) {
      let pause;
      try {
        if (!this.#revision) await this.#list();
        if (this.#stopped) return;
        const { goesOn, over } = await this.#watch(() => { failures = 0; });
        if (!goesOn) this.#revision = '';
        if (over) pause = 0;
      } catch (error) {
        // The revision may be too old, so the next attempt starts with a new list.
        this.#revision = '';
        if (error instanceof ApiError && [403, 404].includes(error.code)) {
          this.#put(new Map());
          this.#become('refused', error.message);
          pause = REFUSED;
        } else this.#become('lost', error.message);
      }
      pause ??= PAUSES[Math.min(failures, PAUSES.length - 1)];
      await wait(pause * (0.5 + Math.random()));
    }
  }

  #become(state, problem = '') {
    if (this.#stopped || (this.state === state && this.problem === problem)) return;
    this.state = state;
    this.problem = problem;
    this.#changed();
  }

  async #list() {
    const found = new Map();
    let more = '';
    do {
      const next = more && `&continue=${encodeURIComponent(more)}`;
      const page = await this.#api.get(`${this.#path}?limit=${PAGE}${next}`);
      if (this.#stopped) return;
      // The items of built-in kinds leave these to the list.
      const types = { apiVersion: page.apiVersion, kind: page.kind?.replace(/List$/, '') };
      for (const item of page.items) {
        const object = { ...types, ...item };
        found.set(keyOf(object), object);
        this.#set(object);
      }
      more = page.metadata.continue ?? '';
      this.#revision = page.metadata.resourceVersion;
    } while (more);
    this.#put(found);
  }

  /** Replaces all objects by a complete list. */
  #put(found) {
    for (const [key, old] of this.objects) {
      if (found.has(key)) continue;
      this.objects.delete(key);
      this.#changed(old, undefined);
    }
  }

  #set(object) {
    // These can be half of an object, and the page does not show them.
    delete object.metadata.managedFields;
    const key = keyOf(object);
    const old = this.objects.get(key);
    if (old && old.metadata.resourceVersion === object.metadata.resourceVersion) return;
    this.objects.set(key, object);
    this.#changed(old, object);
  }

  /**
   * Follows changes until the connection ends. Returns whether the next watch `goesOn` from there, and whether this one
   * was simply `over`.
   */
  #watch(begun) {
    // A random duration, so that the watches of all kinds do not end at the same time.
    const seconds = Math.floor(TERM * (1 + Math.random()));
    const query = `watch=true&allowWatchBookmarks=true&timeoutSeconds=${seconds}&resourceVersion=${this.#revision}`;
    const socket = this.#api.socket(`${this.#path}?${query}`, ['watch']);
    this.#socket = socket;
    return new Promise((done) => {
      let goesOn = false;
      let since;
      socket.onopen = () => {
        goesOn = true;
        since = performance.now();
        begun();
        this.#become('live');
      };
      socket.onmessage = ({ data }) => {
        if (this.#stopped) return;
        const { type, object } = JSON.parse(data);
        if (type === 'ERROR') {
          goesOn = false;
          socket.close();
        } else {
          this.#revision = object.metadata.resourceVersion;
          this.#apply(type, object);
        }
      };
      socket.onclose = ({ code }) => {
        // An interrupted WebSocket has no closing message. If the server ends watches at once, pause before the next
        // attempt.
        const over = goesOn && code !== CUT_OFF && performance.now() - since > PAUSES.at(-1);
        if (!over) this.#become('lost', 'the connection was interrupted');
        done({ goesOn, over });
      };
    });
  }

  #apply(type, object) {
    if (type === 'ADDED' || type === 'MODIFIED') this.#set(object);
    if (type !== 'DELETED') return;
    const key = keyOf(object);
    const old = this.objects.get(key);
    this.objects.delete(key);
    if (old) this.#changed(old, undefined);
  }
}
