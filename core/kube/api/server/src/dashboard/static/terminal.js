// A terminal in a container: `kubectl exec -it` in a page, with the same protocol.

import { draw, element, h } from './dom.js';
import { Screen, runs } from './screen.js';
import { containers } from './why/pod.js';

/** The channels of the protocol: the first byte of a message is one of these. */
const STDIN = 0;
const STATUS = 3;
const SIZE = 4;
/** The number of lines in the scrollback. */
const KEPT = 2000;
/** Starts bash if the container has it, or else sh. */
const SHELL = ['/bin/sh', '-c', 'export TERM=xterm-256color; [ -x /bin/bash ] && exec /bin/bash; exec /bin/sh'];

const KEYS = {
  Enter: '\r', Backspace: '\x7f', Tab: '\t', Escape: '\x1b', Delete: '\x1b[3~', Insert: '\x1b[2~', PageUp: '\x1b[5~', PageDown: '\x1b[6~',
  F1: '\x1bOP', F2: '\x1bOQ', F3: '\x1bOR', F4: '\x1bOS', F5: '\x1b[15~', F6: '\x1b[17~', F7: '\x1b[18~', F8: '\x1b[19~',
  F9: '\x1b[20~', F10: '\x1b[21~', F11: '\x1b[23~', F12: '\x1b[24~',
};
const ARROWS = { ArrowUp: 'A', ArrowDown: 'B', ArrowRight: 'C', ArrowLeft: 'D', Home: 'H', End: 'F' };

/** The sequence that a key sends to the program; `undefined` for keys that write text or belong to the browser. */
export function sequence({ key, ctrlKey, altKey, metaKey, shiftKey }, application) {
  if (metaKey) return undefined;
  if (key === 'Tab' && shiftKey) return '\x1b[Z';
  if (key in ARROWS) {
    const more = 1 + (shiftKey ? 1 : 0) + (altKey ? 2 : 0) + (ctrlKey ? 4 : 0);
    if (more > 1) return `\x1b[1;${more}${ARROWS[key]}`;
    return `\x1b${application ? 'O' : '['}${ARROWS[key]}`;
  }
  if (key in KEYS) return (altKey ? '\x1b' : '') + KEYS[key];
  if (ctrlKey && !altKey && /^[a-z@[\\\]^_ ]$/i.test(key)) return String.fromCharCode(key.toUpperCase().charCodeAt(0) & 0x1f);
  if (altKey && !ctrlKey && key.length === 1) return `\x1b${key}`;
  return undefined;
}

export class Terminal {
  #app;
  #pod;
  #container;
  #socket;
  #screen;
  #decoder;
  #drawn = true;
  #control = false;
  #note = '';
  #bar = element(h('div', { class: 'toolbar' }));
  #past = element(h('div', { class: 'past' }));
  #lines = element(h('div', { class: 'screen' }));
  #probe = element(h('span', { class: 'probe', 'aria-hidden': 'true' }, 'MMMMMMMMMM'));
  #input = element(h('textarea', {
    class: 'keys', 'aria-label': 'Terminal input. Press Ctrl+] to leave.', autocapitalize: 'off', autocomplete: 'off', spellcheck: 'false',
  }));
  #text = element(h('div', { class: 'text' }, this.#past, this.#lines, this.#probe, this.#input));
  element = element(h('div', { class: 'terminal' }, this.#bar, this.#text));

  constructor(app, pod) {
    this.#app = app;
    this.#pod = pod;
    const running = containers(pod).find((one) => one.state?.running);
    this.#container = running?.name ?? pod.spec.containers[0].name;
    this.#text.onclick = () => { if (getSelection().isCollapsed) this.focus(); };
    this.#input.onkeydown = (event) => this.#press(event);
    this.#input.oninput = (event) => { if (!event.isComposing) this.#typed(); };
    this.#input.oncompositionend = () => this.#typed();
    this.#input.onpaste = (event) => this.#paste(event);
    this.#input.onfocus = this.#input.onblur = () => this.#redraw();
    new ResizeObserver(() => this.#fit()).observe(this.#text);
    this.#start();
  }

  stop() {
    this.#socket?.close();
  }

  focus() {
    this.#input.focus({ preventScroll: true });
  }

  async #start(container = this.#container) {
    this.stop();
    this.#container = container;
    this.#past.replaceChildren();
    this.#screen = new Screen(80, 24, (text) => this.#send(text));
    this.#decoder = new TextDecoder();
    this.#say('Connecting …');
    try {
      const { namespace, name } = this.#pod.metadata;
      // A refused WebSocket gives no reason. This request does, and asks to sign in again if the session has expired.
      await this.#app.api.user();
      for (const verb of ['get', 'create']) {
        if (!(await this.#app.api.may({ verb, resource: 'pods', subresource: 'exec', namespace, name }))) {
          return this.#say('You do not have permission to run commands in this pod: it requires get and create on pods/exec.');
        }
      }
      const query = new URLSearchParams({ container, stdin: true, stdout: true, tty: true });
      for (const word of SHELL) query.append('command', word);
      this.#open(`api/v1/namespaces/${encodeURIComponent(namespace)}/pods/${encodeURIComponent(name)}/exec?${query}`);
    } catch (error) {
      this.#say(error.message);
    }
    return undefined;
  }

  #open(path) {
    const socket = this.#app.api.socket(path, ['v5.channel.k8s.io']);
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    let told = 'The connection was closed.';
    socket.onopen = () => {
      this.#say('');
      this.#fit(true);
      this.focus();
    };
    socket.onmessage = ({ data }) => {
      const bytes = new Uint8Array(data);
      if (bytes[0] === STATUS) told = outcome(JSON.parse(new TextDecoder().decode(bytes.subarray(1))));
      else this.#screen.write(this.#decoder.decode(bytes.subarray(1), { stream: true }));
      this.#redraw();
    };
    socket.onclose = () => { if (this.#socket === socket) this.#say(told); };
  }

  #send(text, channel = STDIN) {
    if (this.#socket?.readyState !== WebSocket.OPEN) return;
    const bytes = new TextEncoder().encode(text);
    const message = new Uint8Array(bytes.length + 1);
    message[0] = channel;
    message.set(bytes, 1);
    this.#socket.send(message);
  }

  #press(event) {
    if (event.isComposing) return;
    if (event.ctrlKey && event.key === ']') {
      event.preventDefault();
      this.#bar.querySelector('button')?.focus();
      return;
    }
    event.stopPropagation();
    // Ctrl+C copies selected text, as everywhere else.
    if (event.ctrlKey && event.key === 'c' && !getSelection().isCollapsed) return;
    if (event.ctrlKey && event.shiftKey) return;
    const text = sequence(event, this.#screen.application);
    if (text === undefined) return;
    event.preventDefault();
    this.#send(text);
  }

  /** Text from any kind of keyboard, including those on phones. */
  #typed() {
    const text = this.#input.value;
    this.#input.value = '';
    const one = this.#control && sequence({ key: text, ctrlKey: true });
    if (this.#control) this.#toggle();
    this.#send(one || text.replaceAll('\n', '\r'));
  }

  #toggle() {
    this.#control = !this.#control;
    this.#controls();
  }

  #paste(event) {
    event.preventDefault();
    const text = event.clipboardData.getData('text').replaceAll(/\r?\n/g, '\r').replaceAll('\x1b', '');
    this.#send(this.#screen.bracketed ? `\x1b[200~${text}\x1b[201~` : text);
  }

  #say(note) {
    this.#note = note;
    this.#controls();
  }

  #controls() {
    const names = this.#pod.spec.containers.map((one) => one.name);
    const key = (title, name) => h('button', {
      class: 'key', onclick: () => {
        this.#send(sequence({ key: name }, this.#screen.application));
        this.focus();
      },
    }, title);
    draw(this.#bar,
      h('button', { onclick: () => this.#start() }, 'New session'),
      names.length > 1 && h('select', { 'aria-label': 'Container', value: this.#container, onchange: ({ target }) => this.#start(target.value) },
        names.map((name) => h('option', { value: name, selected: name === this.#container }, name))),
      key('Esc', 'Escape'), key('Tab', 'Tab'),
      h('button', { class: 'key', 'aria-pressed': String(this.#control), onclick: () => { this.#toggle(); this.focus(); } }, 'Ctrl'),
      key('←', 'ArrowLeft'), key('↑', 'ArrowUp'), key('↓', 'ArrowDown'), key('→', 'ArrowRight'),
      h('span', { class: 'note', role: 'status' }, this.#note));
  }

  /** Sends the size of the terminal to the program. */
  #fit(always = false) {
    const width = this.#probe.getBoundingClientRect().width / 10;
    const height = this.#probe.getBoundingClientRect().height;
    if (!width || !height) return;
    const columns = Math.max(20, Math.floor((this.#text.clientWidth - 16) / width));
    const rows = Math.max(5, Math.floor((this.#text.clientHeight - 12) / height));
    if (!always && columns === this.#screen.columns && rows === this.#screen.rows) return;
    this.#screen.resize(columns, rows);
    this.#send(JSON.stringify({ Width: columns, Height: rows }), SIZE);
    this.#redraw();
  }

  /** Updates the page once for all output since the last time. */
  #redraw() {
    if (!this.#drawn) return;
    this.#drawn = false;
    requestAnimationFrame(() => {
      this.#drawn = true;
      this.#paint();
    });
  }

  #paint() {
    const { clientHeight, scrollHeight, scrollTop } = this.#text;
    const atEnd = scrollTop + clientHeight > scrollHeight - 40;
    const { gone, lines, x, y, cursor } = this.#screen;
    this.#past.append(...gone.splice(0).slice(-KEPT).map((line) => element(h('div', null, spans(line)))));
    while (this.#past.childElementCount > KEPT) this.#past.firstChild.remove();
    const focused = document.activeElement === this.#input;
    draw(this.#lines, lines.map((line, at) => h('div', null, spans(cursor && at === y ? withCursor(line, x, focused) : line))));
    if (atEnd) this.#text.scrollTop = this.#text.scrollHeight;
  }
}

/** The message for the end of a command. */
function outcome({ status, message, details }) {
  if (status === 'Success') return 'The shell has exited.';
  const code = details?.causes?.find((one) => one.reason === 'ExitCode')?.message;
  return code ? `The shell has exited with code ${code}.` : message;
}

function withCursor(line, x, focused) {
  const shown = line.slice();
  while (shown.length <= x) shown.push({ text: ' ', pen: {} });
  shown[x] = { text: shown[x].text || ' ', pen: { ...shown[x].pen, cursor: focused ? 'cursor' : 'cursor away' } };
  return shown;
}

function spans(line) {
  const found = runs(line).map(({ text, pen }) => {
    const { front, back, cursor, ...flags } = pen;
    const theme = [Number.isInteger(front) && `front-${front}`, Number.isInteger(back) && `back-${back}`];
    const names = [...Object.keys(flags), ...theme, cursor].filter(Boolean).join(' ');
    const style = { color: typeof front === 'string' ? front : '', 'background-color': typeof back === 'string' ? back : '' };
    return h('span', { class: names || false, style }, text);
  });
  return found.length > 0 ? found : ' ';
}
