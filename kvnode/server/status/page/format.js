// SPDX-License-Identifier: Apache-2.0
//
// Numbers as people read them, and elements. Text from outside only ever becomes text.
const SVG = 'http://www.w3.org/2000/svg';
const whole = new Intl.NumberFormat('en');
const precise = new Intl.NumberFormat('en', {maximumSignificantDigits: 3});

export const count = (number) => whole.format(Math.round(number));
export const plural = (number, one) => `${count(number)} ${one}${number === 1 ? '' : 's'}`;

// 12,345 and 3.4: as precise as one can read at a glance.
export const rate = (number) => (number >= 100 ? count(number) : precise.format(number));

export function bytes(number) {
  const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let unit = 0;
  for (; number >= 1024 && unit + 1 < units.length; ++unit) number /= 1024;
  return `${precise.format(number)} ${units[unit]}`;
}

export function latency(microseconds) {
  if (microseconds < 1000) return `${precise.format(microseconds)} µs`;
  if (microseconds < 1e6) return `${precise.format(microseconds / 1000)} ms`;
  return `${precise.format(microseconds / 1e6)} s`;
}

// In the largest unit of which there are two or more: 90 seconds, 2 minutes.
function inUnits(seconds) {
  const units = [[86400, 'day'], [3600, 'hour'], [60, 'minute'], [1, 'second']];
  const [length, unit] = units.find(([each]) => seconds >= 2 * each) ?? units[3];
  return [Math.floor(seconds / length), unit];
}
export const duration = (seconds) => plural(...inUnits(seconds));
export function brief(seconds) {
  const [number, unit] = inUnits(seconds);
  return `${count(number)} ${unit === 'minute' ? 'min' : unit[0]}`;
}

function filled(made, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}
export const element = (name, attributes = {}, ...children) =>
  filled(document.createElement(name), attributes, children);
export const shape = (name, attributes = {}, ...children) =>
  filled(document.createElementNS(SVG, name), attributes, children);

// Only what has changed is touched: a selection stays, and a screen reader is not disturbed.
export function say(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

// Pairs of a <dl>, [name, text, whether it is bad], each made once.
export function describe(list, pairs) {
  const names = pairs.map(([name]) => name).join('\n');
  if (list.dataset.names !== names) {
    list.dataset.names = names;
    list.replaceChildren(...pairs.flatMap(([name]) => [element('dt', {}, name), element('dd')]));
  }
  const values = list.querySelectorAll('dd');
  pairs.forEach(([, text, bad], i) => {
    say(values[i], text);
    values[i].classList.toggle('bad', Boolean(bad));
  });
}
