import assert from 'node:assert/strict';
import { test } from 'node:test';
import { backup, member, members, samples } from '../static/why/store.js';

const read = (text) => members(samples(text, 'quorate_')).map((one) => [one.id, one.lag, member(one).what]);

test('members of one process are compared by their revisions', () => {
  const text = [1, 2].map((id) => `quorate_has_leader{member="${id}"} 1\nquorate_is_leader{member="${id}"} ${id - 1}\n`
    + `quorate_term{member="${id}"} 4\nquorate_revision{member="${id}"} ${id * 5000}\n`).join('');
  assert.deepEqual(read(`# TYPE quorate_term gauge\n${text}other 1\n`), [['1', 5000, '5,000 entries behind'], ['2', undefined, 'Leader']]);
});

test('members of other processes are known to their leader', () => {
  const own = 'quorate_is_leader{member="1"} 1\nquorate_has_leader{member="1"} 1\nquorate_log_last_index{member="1"} 90\n';
  const others = 'quorate_follower_matched_index{member="2"} 88\nquorate_follower_silent_seconds{member="2"} 0.1\n'
    + 'quorate_follower_matched_index{member="3"} 20\nquorate_follower_silent_seconds{member="3"} 12.5\n';
  assert.deepEqual(read(own + others), [['1', undefined, 'Leader'], ['2', 2, 'Follower'], ['3', 70, 'Unreachable for 12.5 s']]);
  assert.deepEqual(read('quorate_has_leader{member="1"} 0\n'), [['1', undefined, 'No leader']]);
  const follower = 'quorate_is_leader{member="2"} 0\nquorate_has_leader{member="2"} 1\nquorate_leader{member="1"} 1\n';
  assert.deepEqual(read(follower), [['1', undefined, 'Leader'], ['2', undefined, 'Follower']]);
  assert.deepEqual(samples('quorate_x{a="q\\"\\n,b=",c="d"} 2.5', 'quorate_'), [{ name: 'quorate_x', labels: { a: 'q"\n,b=', c: 'd' }, value: 2.5 }]);
});

test('the age of the newest backup is shown, and so are failures', () => {
  const said = (text) => backup(samples(text, 'quorate_'));
  assert.equal(said('quorate_term 1'), '');
  assert.equal(said('quorate_backup_failures_total 0'), 'This server has no backup yet.');
  assert.equal(said('quorate_backup_failures_total 2\nquorate_backup_age_seconds 11000'),
    'The newest backup of this server is 3h old. 2 attempts failed: see its log.');
});
