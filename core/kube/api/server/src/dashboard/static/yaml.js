// Formats objects as YAML. Pure.

/** Text that needs quotes in YAML. */
const SPECIAL = /^$|^[\s\-?:,[\]{}#&*!|>'"%@`]|[:#]\s|\s#|:$|\s$|[\n\t\\]|^(true|false|null|yes|no|on|off|~)$|^[+-]?[\d.][\d_.eE+-]*$|^0[xo]/i;

const scalar = (value) => (typeof value === 'string' && SPECIAL.test(value) ? JSON.stringify(value) : String(value));
const isEmpty = (value) => value === null || typeof value !== 'object' || Object.keys(value).length === 0;

/** A value as YAML with this indentation. */
export function yaml(value, indent = '') {
  if (Array.isArray(value) && value.length > 0) {
    return value.map((one) => `${indent}- ${yaml(one, `${indent}  `).trimStart()}`).join('');
  }
  if (!isEmpty(value)) {
    return Object.entries(value).map(([key, one]) => {
      if (isEmpty(one)) return `${indent}${scalar(key)}: ${inline(one, indent)}`;
      return `${indent}${scalar(key)}:\n${yaml(one, Array.isArray(one) ? indent : `${indent}  `)}`;
    }).join('');
  }
  return `${indent}${inline(value, indent)}`;
}

function inline(value, indent) {
  if (typeof value === 'string' && value.includes('\n') && !/[^\S\n]\n|^\s|\t|\n\n$/.test(value)) {
    const end = value.endsWith('\n') ? '' : '-';
    const lines = value.replace(/\n$/, '').split('\n');
    return `|${end}\n${lines.map((line) => (line ? `${indent}  ${line}` : '')).join('\n')}\n`;
  }
  if (value !== null && typeof value === 'object') return Array.isArray(value) ? '[]\n' : '{}\n';
  return `${scalar(value)}\n`;
}
