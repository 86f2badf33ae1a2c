// The state of the store's members, from the server's metrics. Pure; findings are described in `pod.js`.

import { age, amount, count } from '../words.js';
import { finding } from './match.js';

/** A member that is behind by more entries than this has a problem. */
const LAG = 1000;
/** If a leader has not heard from a follower for this many seconds, the follower has a problem. */
const SILENT = 5;

/** The samples of metrics whose names begin with a word, as `{ name, labels, value }`. */
export function samples(text, prefix) {
  const found = [];
  for (const line of text.split('\n')) {
    if (!line.startsWith(prefix)) continue;
    const parts = /^(\w+)(?:\{(.*)\})? (\S+)/.exec(line);
    if (!parts) continue;
    const labels = {};
    for (const [, label, value] of (parts[2] ?? '').matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)) {
      labels[label] = value.replace(/\\(.)/g, (_, one) => (one === 'n' ? '\n' : one));
    }
    found.push({ name: parts[1], labels, value: Number(parts[3]) });
  }
  return found;
}

/**
 * The members by id: `term` and `revision` of the members in this server's process, `lag` of all that it can measure.
 */
export function members(found) {
  const all = new Map();
  const of = (id) => {
    if (!all.has(id)) all.set(id, { id });
    return all.get(id);
  };
  const fields = {
    quorate_member_info: (member, _, labels) => Object.assign(member, { name: labels.name, role: labels.role }),
    quorate_is_leader: (member, value) => { member.leads = value === 1; },
    quorate_leader: (member) => { member.leads = true; },
    quorate_has_leader: (member, value) => { member.led = value === 1; },
    quorate_term: (member, value) => { member.term = value; },
    quorate_revision: (member, value) => { member.revision = value; },
    quorate_log_last_index: (member, value) => { member.last = value; },
    quorate_follower_matched_index: (member, value) => { member.matched = value; },
    quorate_follower_silent_seconds: (member, value) => { member.silent = value; },
  };
  for (const { name, labels, value } of found) {
    if (labels.member && fields[name]) fields[name](of(labels.member), value, labels);
  }
  const leader = [...all.values()].find((one) => one.leads);
  for (const one of all.values()) {
    if (one === leader) continue;
    if (leader?.last !== undefined && one.matched !== undefined) one.lag = Math.max(0, leader.last - one.matched);
    else if (leader && one.revision !== undefined) one.lag = Math.max(0, leader.revision - one.revision);
  }
  return [...all.values()].sort((one, other) => (one.name ?? one.id).localeCompare(other.name ?? other.id, 'en', { numeric: true }));
}

/** A sentence on the scheduled backups of a server; empty if it takes none. */
export function backup(found) {
  const [seconds, failures] = ['age_seconds', 'failures_total']
    .map((name) => found.find((one) => one.name === `quorate_backup_${name}`)?.value);
  if (failures === undefined) return '';
  const newest = seconds === undefined ? 'This server has no backup yet.' : `The newest backup of this server is ${age(0, seconds * 1000)} old.`;
  return failures > 0 ? `${newest} ${count(failures, 'attempt')} failed: see its log.` : newest;
}

const ROWS = {
  leaderless: {
    id: 'store-leaderless',
    level: 'bad',
    what: 'No leader',
    why: 'The members have not elected a leader, so nothing can be written.',
    help: ['More than half of the members have to be running and able to reach each other.'],
  },
  silent: {
    id: 'store-silent',
    level: 'warn',
    what: 'Unreachable for {silent} s',
    why: 'The leader has not heard from it for {silent} seconds.',
    help: ['Restart its server. If its machine is gone, remove the member and add a new one.'],
  },
  late: {
    id: 'store-late',
    level: 'warn',
    what: '{lag} behind',
    why: 'It still has to replicate {lag}.',
    help: ['This is normal after a start. If it persists, its disk or network is too slow.'],
  },
  leads: { id: 'store-leads', level: 'ok', what: 'Leader', why: '' },
  follows: { id: 'store-follows', level: 'ok', what: 'Follower', why: '' },
  elsewhere: { id: 'store-elsewhere', level: 'ok', what: 'On another server', why: 'Only the leader’s server reports its progress.' },
};

/** The state of a member. */
export function member(one) {
  const words = { silent: amount(one.silent ?? 0), lag: count(one.lag ?? 0, 'entry', 'entries') };
  let row = 'elsewhere';
  if (one.led === false) row = 'leaderless';
  else if (one.leads) row = 'leads';
  else if (one.silent > SILENT) row = 'silent';
  else if (one.lag > LAG) row = 'late';
  else if (one.lag !== undefined || one.led) row = 'follows';
  return finding(ROWS[row], words);
}
