import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Screen, runs } from '../static/screen.js';

const shown = (screen) => screen.lines.map((line) => line.map((one) => one.text).join('').trimEnd());

/** What is on a screen of 8 columns and 4 rows after a text. */
const CASES = [
  ['a long line is wrapped', 'hello world', ['hello wo', 'rld', '', '']],
  ['the last column waits for the next character', '12345678\r\nx', ['12345678', 'x', '', '']],
  ['what is above the screen is gone', '1\r\n2\r\n3\r\n4\r\n5', ['2', '3', '4', '5']],
  ['backspace and carriage return', 'abc\b\bX\rY', ['YXc', '', '', '']],
  ['the cursor moves', '\x1b[2;3Hx\x1b[Ay\x1b[4;1Hz', ['   y', '  x', '', 'z']],
  ['lines are erased', 'aaaa\r\nbbbb\x1b[2D\x1b[K\x1b[1A\x1b[1K', ['   a', 'bb', '', '']],
  ['the screen is erased', 'aaaa\x1b[2J\x1b[Hb', ['b', '', '', '']],
  ['characters are inserted and deleted', 'abcdef\x1b[3G\x1b[2@\x1b[1G\x1b[P', ['b  cdef', '', '', '']],
  ['lines are inserted and deleted', '1\r\n2\r\n3\r\n4\x1b[2H\x1b[L\x1b[1H\x1b[M', ['', '2', '3', '']],
  ['only the region scrolls', '1\r\n2\r\n3\r\n4\x1b[2;3r\x1b[3H\n\x1b[r', ['1', '3', '', '4']],
  ['an editor leaves nothing behind', 'a$ vi\x1b[?1049h\x1b[2J\x1b[Htext\x1b[?1049l', ['a$ vi', '', '', '']],
  ['lines are drawn with letters', '\x1b(0lqk\x1b(B l', ['┌─┐ l', '', '', '']],
  ['wide characters take two columns', '日本語日本', ['日本語日', '本', '', '']],
  ['titles and questions are not shown', '\x1b]0;title\x07a\x1bP+q436f\x1b\\b\x1b[6n', ['ab', '', '', '']],
];

test('programs write what they mean', () => {
  for (const [name, text, wanted] of CASES) {
    const whole = new Screen(8, 4);
    whole.write(text);
    assert.deepEqual(shown(whole), wanted, name);
    const pieces = new Screen(8, 4);
    for (const one of text) pieces.write(one);
    assert.deepEqual(shown(pieces), wanted, `${name}, piece by piece`);
  }
});

test('colours and questions', () => {
  let asked = '';
  const screen = new Screen(20, 2, (text) => { asked += text; });
  screen.write('\x1b[1;31mred\x1b[38;5;208;48;2;1;2;3mfine\x1b[0m plain\x1b[6n');
  assert.deepEqual(runs(screen.lines[0]), [
    { text: 'red', pen: { bold: true, front: 1 } },
    { text: 'fine', pen: { bold: true, front: 'rgb(255 135 0)', back: 'rgb(1 2 3)' } },
    { text: ' plain', pen: {} },
  ]);
  assert.equal(asked, '\x1b[1;14R');
});

test('a smaller screen keeps the line that is written', () => {
  const screen = new Screen(8, 4);
  screen.write('1\r\n2\r\n3\r\n4');
  screen.resize(8, 2);
  assert.deepEqual([shown(screen), screen.gone.length, screen.y], [['3', '4'], 2, 1]);
});
