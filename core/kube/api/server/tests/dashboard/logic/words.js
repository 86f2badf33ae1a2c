import assert from 'node:assert/strict';
import { test } from 'node:test';
import { age, amount, count, quantity } from '../static/words.js';
import { tokenIn } from '../static/token.js';
import { yaml } from '../static/yaml.js';

test('amounts are read and written', () => {
  for (const [text, number] of [['500m', 0.5], ['64Mi', 67_108_864], ['2', 2], ['1e3', 1000], ['1k', 1000], ['250000u', 0.25], ['none', 0], [undefined, 0]]) {
    assert.equal(quantity(text), number, text);
  }
  assert.equal(amount(0.256), '0.26');
  assert.equal(amount(1.5 * 2 ** 30, 'memory'), '1.5 GiB');
  assert.equal(count(1, 'pod'), '1 pod');
  assert.equal(count(5000, 'pod'), '5,000 pods');
  const now = Date.parse('2026-01-03T00:00:00Z');
  assert.deepEqual(['2026-01-02T23:59:55Z', '2026-01-02T23:00:00Z', '2026-01-01T00:00:00Z', 'never'].map((one) => age(one, now)), ['5s', '60m', '2d', '']);
});

test('objects are YAML that reads back as they were', () => {
  const object = { a: 1, b: 'x: y', c: [1, { d: 'true', e: [] }, ['q']], f: 'one\ntwo\n', g: { h: null }, i: '1.0', j: '', k: '<b>', l: 'x\n\n' };
  assert.equal(yaml(object), [
    'a: 1', 'b: "x: y"', 'c:', '- 1', '- d: "true"', '  e: []', '- - q', 'f: |', '  one', '  two', 'g:', '  h: null', 'i: "1.0"', 'j: ""', 'k: <b>', 'l: "x\\n\\n"', '',
  ].join('\n'));
});

test('a token is found in what was pasted', () => {
  assert.equal(tokenIn(' abc.def \n').token, 'abc.def');
  assert.equal(tokenIn('Bearer abc').token, 'abc');
  assert.equal(tokenIn('users:\n- name: a\n  user:\n    token: "xyz"\n').token, 'xyz');
  assert.match(tokenIn('users:\n- user:\n    client-certificate-data: LS0t\n').problem, /certificate/);
  assert.match(tokenIn('two words').problem, /single word/);
});
