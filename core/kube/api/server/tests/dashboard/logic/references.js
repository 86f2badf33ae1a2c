import assert from 'node:assert/strict';
import { test } from 'node:test';
import { References } from '../static/references.js';

test('objects are found by all that they refer to, until they are gone', () => {
  const found = new References((one) => one.labels);
  const [first, second] = [{ labels: ['app=web', 'tier=front'] }, { labels: 'app=web' }];
  found.change('a', undefined, first);
  found.change('b', undefined, second);
  assert.deepEqual(found.get('app=web'), [first, second]);
  assert.deepEqual(found.get('tier=front'), [first]);
  const moved = { labels: ['app=api', 'tier=front'] };
  found.change('a', first, moved);
  assert.deepEqual(found.get('app=web'), [second]);
  assert.deepEqual(found.get('tier=front'), [moved]);
  found.change('a', moved, undefined);
  found.change('b', second, { labels: undefined });
  assert.deepEqual(found.get('app=web'), []);
  assert.equal(found.size, 0);
});
