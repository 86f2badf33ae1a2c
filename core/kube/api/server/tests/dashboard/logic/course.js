import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chart } from '../static/chart.js';
import { Sizes, longer, sum } from '../static/course.js';

test('a course keeps its latest points, and several make one', () => {
  let course;
  for (let at = 0; at < 1000; at += 1) course = longer(course, at, at);
  assert.deepEqual([course.length, course[0].value, course.at(-1).value], [300, 700, 999]);
  const late = [{ at: 2, value: 5 }, { at: 3, value: 5 }];
  assert.deepEqual(sum([late, [{ at: 1, value: 1 }, { at: 2, value: 2 }]]), [{ at: 1, value: 1 }, { at: 2, value: 7 }, { at: 3, value: 5 }]);
});

test('the sizes of scaled workloads are remembered', () => {
  const web = { metadata: { uid: 'a' }, spec: {}, status: { readyReplicas: 2 } };
  const scaled = (scaler) => (scaler === 'lost' ? undefined : { plural: 'deployments', object: web });
  const sizes = new Sizes();
  sizes.note({ list: () => ['lost', 'good'], scaled }, 1000);
  web.status.readyReplicas = 4;
  sizes.note({ list: () => ['good'], scaled }, 2000);
  assert.deepEqual(sizes.of(web), [{ at: 1000, value: 2 }, { at: 2000, value: 4 }]);
});

test('a chart has the last minutes on a round scale', () => {
  const now = 1_000_000;
  const texts = (one) => (typeof one === 'object' && one ? [one].flat().flatMap(({ children }) => children.flat().flatMap(texts)) : [one]);
  const drawn = chart('Requests', [{ at: 0, value: 900 }, { at: now - 90_000, value: 130 }, { at: now, value: 40 }], { now });
  assert.deepEqual(texts(drawn), ['Requests', '40', '200', '3 min ago', 'now']);
  const path = (shape) => shape.children[1].children[0].children[1].props.d;
  assert.equal(path(drawn), 'M150.0 21.0L300.0 48.0');
  assert.equal(path(chart('Pods', [{ at: now, value: 3 }], { now, steps: true })), 'M300.0 24.0');
  assert.deepEqual(texts(chart('Nothing', [], { now })), ['Nothing', '–', '1', '3 min ago', 'now']);
});
