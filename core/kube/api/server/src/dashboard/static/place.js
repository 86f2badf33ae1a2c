// The user's place: a list, and the object whose details are open beside it. It is part of the URL, so links, the
// browser's buttons and a reload lead back to it. Pure.

import { KINDS } from './kinds.js';

export const VIEWS = ['attention', 'pods', 'workloads', 'services', 'nodes', 'store', 'events'];
export const TABS = ['summary', 'log', 'terminal', 'object'];

/** Parses `#pods/pods/default/web-1/log` as `{ view, plural, key, tab }`. Invalid parts are left out. */
export function read(hash) {
  const parts = hash.replace(/^#/, '').split('/').filter(Boolean).map(decode);
  const view = VIEWS.includes(parts[0]) ? parts[0] : VIEWS[0];
  const plural = parts[1];
  const kind = Object.hasOwn(KINDS, plural ?? '') && KINDS[plural];
  const names = kind?.[2] ? 2 : 1;
  if (!kind || parts.length < 2 + names) return { view };
  const tab = TABS.includes(parts[2 + names]) ? parts[2 + names] : TABS[0];
  return { view, plural, key: parts.slice(2, 2 + names).join('/'), tab };
}

/** The URL fragment of a place. */
export function write({ view, plural, key, tab }) {
  const parts = plural ? [view, plural, ...key.split('/'), ...(tab && tab !== TABS[0] ? [tab] : [])] : [view];
  return `#${parts.map(encodeURIComponent).join('/')}`;
}

function decode(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
