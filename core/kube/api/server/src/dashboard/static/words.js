// Formats amounts and times for people. Pure.

const SUFFIXES = {
  n: 1e-9, u: 1e-6, m: 1e-3, '': 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18,
  Ki: 2 ** 10, Mi: 2 ** 20, Gi: 2 ** 30, Ti: 2 ** 40, Pi: 2 ** 50, Ei: 2 ** 60,
};
const read = new Map();

/** The number for a quantity such as `1500m` or `64Mi`; 0 if it is invalid. */
export function quantity(text) {
  if (text === undefined || text === null) return 0;
  const known = read.get(text);
  if (known !== undefined) return known;
  const found = /^([+-]?[\d.]+(?:e[+-]?\d+)?)([A-Za-z]*)$/i.exec(String(text));
  const factor = SUFFIXES[found?.[2] ?? ''];
  const number = found && factor !== undefined ? Number(found[1]) * factor : 0;
  if (read.size < 10_000) read.set(text, number);
  return number;
}

/** Rounds to about three significant digits. */
function short(number) {
  const digits = number >= 100 || Number.isInteger(number) ? 0 : number >= 10 ? 1 : 2;
  return String(Number(number.toFixed(digits)));
}

/** An amount of a resource: `0.25` cores, `1.5 GiB` of memory. */
export function amount(number, resource = '') {
  if (!/memory|storage/.test(resource)) return short(number);
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let unit = 0;
  while (number >= 1024 && unit < units.length - 1) {
    number /= 1024;
    unit += 1;
  }
  return `${short(number)} ${units[unit]}`;
}

/** The time between two moments in its largest unit, as kubectl writes it: `5s`, `3m`, `2d`. */
export function age(since, now = Date.now()) {
  const begun = typeof since === 'number' ? since : Date.parse(since);
  if (Number.isNaN(begun)) return '';
  const seconds = Math.max(0, Math.floor((now - begun) / 1000));
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

/** `1 pod`, `2 pods`. */
export function count(number, one, many = `${one}s`) {
  return `${number.toLocaleString('en')} ${number === 1 ? one : many}`;
}

/** A message without its final full stop, for use within a sentence. */
export const clause = (text) => String(text ?? '').trim().replace(/\.$/, '');
