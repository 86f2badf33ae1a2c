// The API of the cluster that serves this page: the same one that kubectl uses, with the permissions of the signed-in
// user.
//
// Invariant: the token stays in this tab and is sent only to the server of this page.

/** The root of the API. A proxy may serve it below a path of its own. */
const ROOT = new URL('..', document.baseURI);
const TOKEN = 'quorate.token';
const REFUSED = 'The server does not accept the token: it has expired, was revoked, or belongs to another cluster.';

/** An error response: `code` is the HTTP status, `reason` a word such as `Forbidden`. */
export class ApiError extends Error {
  constructor(code, { message, reason } = {}) {
    super(message || `the server answered with status ${code}`);
    this.code = code;
    this.reason = reason ?? '';
  }
}

/** The server could not be reached. */
export class Unreachable extends Error {}

/** Requests with the credentials of this tab. */
export class Api {
  #ask;
  #renewed;
  #signing;

  /** `ask(why)` lets the user sign in and returns a token; `renewed()` is called after each sign-in. */
  constructor(ask, renewed) {
    this.#ask = ask;
    this.#renewed = renewed;
  }

  get token() {
    return sessionStorage.getItem(TOKEN) ?? '';
  }

  signOut() {
    sessionStorage.removeItem(TOKEN);
  }

  /** Asks the user to sign in once, however many requests wait for that. */
  async signIn(why, refused = this.token) {
    if (this.token !== refused) return;
    this.#signing ??= this.#ask(why).then((token) => {
      sessionStorage.setItem(TOKEN, token);
      this.#renewed();
    });
    await this.#signing.finally(() => { this.#signing = undefined; });
  }

  /**
   * Sends a request and returns its response. If the session has expired, waits for a new one and repeats the request.
   */
  async fetch(path, options = {}) {
    for (;;) {
      const token = this.token;
      const headers = { Accept: 'application/json', ...options.headers };
      if (token) headers.Authorization = `Bearer ${token}`;
      let response;
      try {
        response = await fetch(new URL(path, ROOT), { cache: 'no-store', ...options, headers });
      } catch (error) {
        if (options.signal?.aborted) throw error;
        throw new Unreachable('the server cannot be reached', { cause: error });
      }
      if (response.ok) return response;
      if (response.status !== 401) throw new ApiError(response.status, await response.json().catch(() => ({})));
      await this.signIn(token && REFUSED, token);
    }
  }

  async get(path, options) {
    return (await this.fetch(path, options)).json();
  }

  /** Sends a review. The server answers reviews and does not store them. */
  async review(group, plural, kind, spec = {}) {
    const body = JSON.stringify({ apiVersion: `${group}/v1`, kind, spec });
    const headers = { 'Content-Type': 'application/json' };
    const answer = await this.fetch(`apis/${group}/v1/${plural}`, { method: 'POST', body, headers });
    return (await answer.json()).status;
  }

  /** The user of this session. Asks to sign in if necessary. */
  async user() {
    for (;;) {
      const token = this.token;
      try {
        return (await this.review('authentication.k8s.io', 'selfsubjectreviews', 'SelfSubjectReview')).userInfo;
      } catch (error) {
        // Without credentials, the user is anonymous and may not even send this request.
        if (error.code !== 403) throw error;
        await this.signIn(token ? error.message : '', token);
      }
    }
  }

  /** Whether the user may do something, such as `{ verb: 'create', resource: 'pods', subresource: 'exec' }`. */
  async may(action) {
    const spec = action.path ? { nonResourceAttributes: action } : { resourceAttributes: action };
    const found = await this.review('authorization.k8s.io', 'selfsubjectaccessreviews', 'SelfSubjectAccessReview', spec);
    return found.allowed;
  }

  /** Opens a WebSocket. Pages cannot set its headers, so the token is the name of a subprotocol. */
  socket(path, protocols) {
    const url = new URL(path, ROOT);
    url.protocol = url.protocol.replace('http', 'ws');
    const token = btoa(this.token).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
    const bearer = token ? [`base64url.bearer.authorization.k8s.io.${token}`] : [];
    return new WebSocket(url, [...protocols, ...bearer]);
  }
}
