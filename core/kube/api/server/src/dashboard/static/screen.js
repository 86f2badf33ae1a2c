// The screen of a terminal: interprets the control sequences of xterm that shells, editors and monitors use. Pure:
// `terminal.js` draws it.

const PLAIN = Object.freeze({});
/** The line-drawing characters, which programs write as letters after `ESC ( 0`. */
const LINES = Object.fromEntries([...'`afgjklmnopqrstuvwxyz{|}~'].map((letter, at) => [letter, [...'◆▒°±┘┐┌└┼⎺⎻─⎼⎽├┤┴┬│≤≥π≠£·'][at]]));
const WIDE = /[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe4f\uff00-\uff60\uffe0-\uffe6\u{1f300}-\u{1f64f}\u{1f680}-\u{1f6ff}\u{1f900}-\u{1f9ff}\u{20000}-\u{3fffd}]/u;
const JOINS = /[\p{Mn}\p{Me}\u200b-\u200d\ufe0f]/u;
/** A control sequence: its kind, parameters and last character. */
const SEQUENCE = /^\x1b(?:\[([?>=!]?)([0-9;:]*)[ -/]*([@-~])|[\]P^_]([^\x07\x1b]*)(?:\x07|\x1b\\)|([()])(.)|#.|([^[\]P^_()#]))/;
/** The beginning of an incomplete control sequence. */
const PARTIAL = /^\x1b(?:\[[?>=!]?[0-9;:]*[ -/]*|[\]P^_][^\x07\x1b]*\x1b?|[()#])?$/;

export class Screen {
  /** Lines that have scrolled off the top since they were last taken. */
  gone = [];
  title = '';
  /** Whether arrow keys send application sequences and, below, whether pasted text is bracketed. */
  application = false;
  bracketed = false;
  #reply;
  #rest = '';
  #main;

  /** `reply(text)` sends the terminal's answers to queries of programs. */
  constructor(columns, rows, reply = () => {}) {
    this.#reply = reply;
    this.columns = columns;
    this.rows = rows;
    this.#reset();
  }

  #reset() {
    Object.assign(this, { x: 0, y: 0, pen: PLAIN, cursor: true, wraps: true, inserts: false, drawsLines: false, saved: undefined });
    this.#region(0, this.rows - 1);
    this.lines = Array.from({ length: this.rows }, () => []);
    this.#main = undefined;
  }

  #region(top, bottom) {
    this.top = top;
    this.bottom = bottom;
  }

  resize(columns, rows) {
    for (const lines of [this.lines, this.#main?.lines].filter(Boolean)) {
      while (lines.length > rows) {
        if (lines === this.lines && this.y < lines.length - 1) lines.pop();
        else {
          const first = lines.shift();
          if (lines === this.lines && !this.#main) this.gone.push(first);
          if (lines === this.lines) this.y -= 1;
        }
      }
      while (lines.length < rows) lines.push([]);
    }
    Object.assign(this, { columns, rows, x: Math.min(this.x, columns - 1), y: Math.max(0, Math.min(this.y, rows - 1)) });
    this.#region(0, rows - 1);
  }

  /** Processes output. Control sequences may be split between calls. */
  write(text) {
    let input = this.#rest + text;
    this.#rest = '';
    while (input) {
      if (input[0] !== '\x1b') {
        const end = input.indexOf('\x1b');
        for (const one of end < 0 ? input : input.slice(0, end)) this.#character(one);
        input = end < 0 ? '' : input.slice(end);
        continue;
      }
      if (PARTIAL.test(input) && input.length < 4096) {
        this.#rest = input;
        return;
      }
      const found = SEQUENCE.exec(input);
      if (found) this.#sequence(found);
      input = input.slice(found?.[0].length ?? 1);
    }
  }

  #character(one) {
    switch (one) {
      case '\r': this.x = 0; return;
      case '\n': case '\v': case '\f': this.#down(); return;
      case '\b': this.x = Math.max(0, Math.min(this.x, this.columns - 1) - 1); return;
      case '\t': this.x = Math.min(this.columns - 1, (Math.floor(this.x / 8) + 1) * 8); return;
      default: if (one >= ' ' && one !== '\x7f') this.#print(this.drawsLines ? LINES[one] ?? one : one);
    }
  }

  #print(one) {
    if (JOINS.test(one)) {
      const before = this.lines[this.y][this.x - 1];
      if (before) this.lines[this.y][this.x - 1] = { ...before, text: before.text + one };
      return;
    }
    const width = WIDE.test(one) ? 2 : 1;
    if (this.x + width > this.columns) {
      this.x = this.wraps ? 0 : this.columns - width;
      if (this.wraps) this.#down();
    }
    const line = this.lines[this.y];
    while (line.length < this.x) line.push({ text: ' ', pen: PLAIN });
    const cells = [{ text: one, pen: this.pen }, { text: '', pen: this.pen }].slice(0, width);
    line.splice(this.x, this.inserts ? 0 : width, ...cells);
    line.length = Math.min(line.length, this.columns);
    this.x += width;
  }

  #down() {
    if (this.y === this.bottom) this.#scroll(1);
    else if (this.y < this.rows - 1) this.y += 1;
  }

  /** Scrolls the region up, or down if the number is negative. */
  #scroll(number, from = this.top) {
    for (let at = 0; at < Math.min(Math.abs(number), this.rows); at += 1) {
      if (number > 0) {
        const [first] = this.lines.splice(from, 1);
        this.lines.splice(this.bottom, 0, []);
        if (from === 0 && !this.#main) this.gone.push(first);
      } else {
        this.lines.splice(this.bottom, 1);
        this.lines.splice(from, 0, []);
      }
    }
  }

  #sequence([, kind, parameters, command, title, set, charset, single]) {
    if (command) this.#control(kind, parameters.split(/[;:]/).map(Number), command);
    else if (title !== undefined) this.title = /^[02];(.*)/s.exec(title)?.[1] ?? this.title;
    else if (set === '(') this.drawsLines = charset === '0';
    else if (single) this.#escape(single);
  }

  #escape(one) {
    switch (one) {
      case '7': this.#save(); break;
      case '8': this.#restore(); break;
      case 'c': this.#reset(); break;
      case 'D': this.#down(); break;
      case 'E': this.x = 0; this.#down(); break;
      case 'M': if (this.y === this.top) this.#scroll(-1); else this.y = Math.max(0, this.y - 1); break;
      default:
    }
  }

  #save() {
    this.saved = { x: this.x, y: this.y, pen: this.pen };
  }

  #restore() {
    Object.assign(this, this.saved ?? { x: 0, y: 0, pen: PLAIN });
  }

  #move(x, y) {
    this.x = Math.max(0, Math.min(this.columns - 1, x));
    this.y = Math.max(0, Math.min(this.rows - 1, y));
  }

  #control(kind, all, command) {
    const first = all[0] || 1;
    const x = Math.min(this.x, this.columns - 1);
    const line = this.lines[this.y];
    const blanks = (number) => Array.from({ length: Math.min(number, this.columns) }, () => ({ text: ' ', pen: PLAIN }));
    switch (command) {
      case 'A': this.#move(x, this.y - first); break;
      case 'B': case 'e': this.#move(x, this.y + first); break;
      case 'C': case 'a': this.#move(x + first, this.y); break;
      case 'D': this.#move(x - first, this.y); break;
      case 'E': this.#move(0, this.y + first); break;
      case 'F': this.#move(0, this.y - first); break;
      case 'G': case '`': this.#move(first - 1, this.y); break;
      case 'H': case 'f': this.#move((all[1] || 1) - 1, first - 1); break;
      case 'd': this.#move(x, first - 1); break;
      case 'J': this.#eraseLines(all[0]); break;
      case 'K': this.#erase(line, all[0] === 0 ? x : 0, all[0] === 1 ? x + 1 : this.columns); break;
      case 'X': this.#erase(line, x, x + first); break;
      case 'P': line.splice(x, first); break;
      case '@': if (x < line.length) line.splice(x, 0, ...blanks(first)); line.length = Math.min(line.length, this.columns); break;
      case 'L': if (this.y >= this.top && this.y <= this.bottom) this.#scroll(-first, this.y); break;
      case 'M': if (this.y >= this.top && this.y <= this.bottom) this.#remove(first); break;
      case 'S': this.#scroll(first); break;
      case 'T': this.#scroll(-first); break;
      case 'b': for (let at = 0; at < Math.min(first, this.columns); at += 1) this.#print(line[x - 1]?.text || ' '); break;
      case 'm': if (!kind) this.#style(all); break;
      case 'r': if (!kind) { this.#region(first - 1, Math.min(all[1] || this.rows, this.rows) - 1); this.#move(0, 0); } break;
      case 's': this.#save(); break;
      case 'u': if (!kind) this.#restore(); break;
      case 'h': case 'l': for (const mode of all) this.#mode(kind, mode, command === 'h'); break;
      case 'n': if (all[0] === 6) this.#reply(`\x1b[${this.y + 1};${x + 1}R`); break;
      case 'c': if (!kind) this.#reply('\x1b[?1;2c'); break;
      default:
    }
  }

  /** Removes lines from the cursor on. They do not go into the scrollback. */
  #remove(number) {
    for (let at = 0; at < Math.min(number, this.rows); at += 1) {
      this.lines.splice(this.y, 1);
      this.lines.splice(this.bottom, 0, []);
    }
  }

  #erase(line, from, to) {
    if (to >= line.length) line.length = Math.min(line.length, from);
    else for (let at = from; at < to; at += 1) line[at] = { text: ' ', pen: PLAIN };
  }

  #eraseLines(how) {
    const [from, to] = [[this.y + 1, this.rows], [0, this.y], [0, this.rows], [0, 0]][how] ?? [0, 0];
    for (let at = from; at < to; at += 1) this.lines[at] = [];
    if (how === 0) this.#erase(this.lines[this.y], this.x, this.columns);
    if (how === 1) this.#erase(this.lines[this.y], 0, this.x + 1);
  }

  #mode(kind, mode, on) {
    if (kind !== '?') {
      if (mode === 4) this.inserts = on;
      return;
    }
    if (mode === 1) this.application = on;
    else if (mode === 7) this.wraps = on;
    else if (mode === 25) this.cursor = on;
    else if (mode === 2004) this.bracketed = on;
    else if ([47, 1047, 1049].includes(mode)) this.#alternate(on);
  }

  /** Switches to the alternate screen, which editors use, or back to the main one. */
  #alternate(on) {
    if (on && !this.#main) {
      this.#main = { lines: this.lines, x: this.x, y: this.y, pen: this.pen };
      this.lines = Array.from({ length: this.rows }, () => []);
    } else if (!on && this.#main) {
      Object.assign(this, this.#main);
      this.#main = undefined;
    }
    this.#region(0, this.rows - 1);
  }

  #style(all) {
    const pen = { ...this.pen };
    const colour = (at) => (all[at + 1] === 5 ? [palette(all[at + 2]), 2] : [`rgb(${all.slice(at + 2, at + 5).join(' ')})`, 4]);
    for (let at = 0; at < all.length; at += 1) {
      const one = all[at];
      if (one === 0) for (const key of Object.keys(pen)) delete pen[key];
      else if (one === 22) { delete pen.bold; delete pen.dim; }
      else if (one in FLAGS) pen[FLAGS[one]] = true;
      else if (one - 20 in FLAGS) delete pen[FLAGS[one - 20]];
      else if (one === 38 || one === 48) {
        const [found, used] = colour(at);
        pen[one === 38 ? 'front' : 'back'] = found;
        at += used;
      } else if (one === 39) delete pen.front;
      else if (one === 49) delete pen.back;
      else if (one >= 30 && one <= 37) pen.front = one - 30;
      else if (one >= 40 && one <= 47) pen.back = one - 40;
      else if (one >= 90 && one <= 97) pen.front = one - 82;
      else if (one >= 100 && one <= 107) pen.back = one - 92;
    }
    this.pen = Object.keys(pen).length > 0 ? Object.freeze(pen) : PLAIN;
  }
}

const FLAGS = { 1: 'bold', 2: 'dim', 3: 'italic', 4: 'underline', 7: 'inverse', 9: 'strike' };

/** A colour of the 256-colour palette. The first sixteen stay numbers, because the theme defines them. */
function palette(number) {
  if (number < 16) return number;
  if (number >= 232) return `rgb(${Array(3).fill((number - 232) * 10 + 8).join(' ')})`;
  const part = (unit) => [0, 95, 135, 175, 215, 255][Math.floor((number - 16) / unit) % 6];
  return `rgb(${[36, 6, 1].map(part).join(' ')})`;
}

/** Splits a line into pieces with the same style. */
export function runs(line) {
  const found = [];
  for (const { text, pen } of line) {
    const last = found.at(-1);
    if (last?.pen === pen) last.text += text;
    else found.push({ text, pen });
  }
  return found;
}
