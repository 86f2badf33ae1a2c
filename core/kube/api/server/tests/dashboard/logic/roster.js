import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Roster } from '../static/roster.js';

/** Things with a size, of which large ones are not shown, and how often one was looked at. */
function made(things) {
  const asked = { times: 0 };
  const judge = (key) => {
    asked.times += 1;
    const size = things.get(key);
    return size === undefined ? undefined : { key, item: size, order: size % 100, level: size > 1e6 ? undefined : `l${size % 2}`, shown: size < 1000 };
  };
  const by = (one, other) => one.order - other.order || (one.key < other.key ? -1 : 1);
  const roster = new Roster(judge, by);
  const whole = () => {
    const shown = [...things].filter(([, size]) => size < 1000).map(([key]) => judge(key)).sort(by);
    assert.deepEqual(roster.rows.map(({ key, item }) => [key, item]), shown.map(({ key, item }) => [key, item]));
    const count = (level) => [...things.values()].filter((size) => size <= 1e6 && `l${size % 2}` === level).length;
    assert.deepEqual([roster.numbers.l0 ?? 0, roster.numbers.l1 ?? 0], [count('l0'), count('l1')]);
    assert.equal(roster.size, things.size);
  };
  return { roster, asked, whole };
}

test('rows stay in their order, whatever changes', () => {
  const things = new Map();
  const { roster, whole } = made(things);
  let seed = 7;
  const draw = (below) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % below;
  };
  for (let round = 0; round < 300; round += 1) {
    const keys = Array.from({ length: round % 10 === 0 ? 60 : 1 + draw(4) }, () => `key-${draw(400)}`);
    for (const key of keys) {
      if (draw(4) === 0) things.delete(key);
      else things.set(key, draw(5) === 0 ? 2_000_000 : draw(1100));
    }
    roster.look(new Set(keys));
    if (round % 25 === 0) whole();
  }
  whole();
});

test('a change costs the same in a long list as in a short one', () => {
  for (const length of [50, 5000]) {
    const things = new Map(Array.from({ length }, (_, at) => [`key-${at}`, at % 900]));
    const { roster, asked } = made(things);
    roster.look(things.keys());
    asked.times = 0;
    things.set('key-7', 950);
    roster.look(['key-7']);
    assert.equal(asked.times, 1);
  }
});

test('every row has its turn', () => {
  const things = new Map([['a', 1], ['b', 2], ['c', 3]]);
  const { roster, whole } = made(things);
  roster.look(things.keys());
  for (const key of things.keys()) things.set(key, things.get(key) + 10);
  for (let turn = 0; turn < 2; turn += 1) roster.turn(2);
  whole();
});

test('what cannot be compared is removed all the same', () => {
  const keys = new Set(['a', 'b', 'c']);
  const judge = (key) => (keys.has(key) ? { key, item: key, order: NaN, shown: true } : undefined);
  const roster = new Roster(judge, (one, other) => one.order - other.order);
  roster.look(keys);
  keys.delete('a');
  roster.look(['a']);
  assert.deepEqual(roster.rows.map(({ key }) => key).sort(), ['b', 'c']);
});
