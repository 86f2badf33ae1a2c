import assert from 'node:assert/strict';
import { test } from 'node:test';
import { read, write } from '../static/place.js';

test('an address leads back to where it was made', () => {
  for (const hash of ['#pods', '#attention/pods/shop/web-1', '#nodes/nodes/node-1', '#pods/pods/shop/web-1/log']) {
    assert.equal(write(read(hash)), hash);
  }
  assert.deepEqual(read('#nonsense/secrets/a/b'), { view: 'attention' });
  assert.deepEqual(read('#pods/pods/only'), { view: 'pods' });
  assert.deepEqual(read('#pods/constructor/x'), { view: 'pods' }, 'what every object has is no kind');
  const odd = { view: 'pods', plural: 'pods', key: 'a b/<c>', tab: 'summary' };
  assert.deepEqual(read(write(odd)), odd);
});
