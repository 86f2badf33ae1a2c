// Updates the page to match a description, and changes only what differs.
//
// Invariant: data from the cluster becomes a text node or an attribute, never markup.

const DRAWN = Symbol('what an element was drawn from');
const SVG = new Set(['svg', 'path', 'line']);
/** Attributes that users can change, too. They are set as properties and compared with the current state. */
const LIVE = new Set(['value', 'checked', 'open', 'disabled', 'selected']);

/** Describes an element. Children are descriptions, texts, elements, or empty values. */
export const h = (tag, props, ...children) => ({ tag, key: props?.key, props: props ?? {}, children });

/** Updates the children of an element to match the descriptions. */
export function draw(parent, ...wanted) {
  const keyed = new Map();
  for (const node of parent.childNodes) {
    const key = node[DRAWN]?.key;
    if (key !== undefined) keyed.set(key, node);
  }
  let at = parent.firstChild;
  for (const want of wanted.flat(Infinity)) {
    if (want === undefined || want === null || want === false || want === '') continue;
    const node = want instanceof Node ? want : make(want, at, keyed);
    if (node === at) at = at.nextSibling;
    else parent.insertBefore(node, at);
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

/** Creates an element that its owner keeps updating. It is never reused for another description. */
export function element(description) {
  const node = make(description, null, new Map());
  delete node[DRAWN];
  return node;
}

/** The node for a description: an existing one if it can be updated. */
function make(want, at, keyed) {
  if (typeof want !== 'object') return text(String(want), at);
  const there = want.key === undefined ? at : keyed.get(want.key);
  const drawn = there?.[DRAWN];
  const same = drawn && drawn.tag === want.tag && drawn.key === want.key;
  const node = same ? there : create(want.tag);
  set(node, same ? drawn.props : {}, want.props);
  node[DRAWN] = want;
  draw(node, want.children);
  return node;
}

function text(content, at) {
  if (at?.nodeType !== Node.TEXT_NODE) return document.createTextNode(content);
  if (at.data !== content) at.data = content;
  return at;
}

const create = (tag) =>
  SVG.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);

function set(node, old, props) {
  for (const name of Object.keys(old)) if (!(name in props)) put(node, name, undefined);
  for (const [name, value] of Object.entries(props)) {
    const changed = LIVE.has(name) ? node[name] !== value : old[name] !== value;
    if (changed) put(node, name, value);
  }
}

function put(node, name, value) {
  if (name === 'key') return;
  if (name.startsWith('on')) node[name] = value ?? null;
  else if (name === 'style') for (const [key, one] of Object.entries(value ?? {})) node.style.setProperty(key, one);
  else if (LIVE.has(name)) node[name] = value ?? '';
  else if (value === undefined || value === null || value === false) node.removeAttribute(name);
  else node.setAttribute(name, value === true ? '' : value);
}
