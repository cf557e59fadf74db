// SPDX-License-Identifier: Apache-2.0
//
// How many requests this node answers, and how fast: the differences between what it has counted
// now and a while ago.
import {element, latency, rate, say, shape} from './format.js';

const SAMPLES_MAX = 90;
const WINDOW_MS = 10_000;  // of the figures; the lines have every sample
const KINDS = [['read', 'Reads'], ['write', 'Writes']];

let samples = [];  // {at, requests}, the newest last
const shown = new Map();

function since(before, after, kind) {
  const [old, now] = [before.requests[kind], after.requests[kind]];
  const seconds = (after.at - before.at) / 1000;
  return {
    rate: (now.answered - old.answered) / seconds,
    failed: (now.failed - old.failed) / seconds,
    counts: now.counts.map((number, i) => number - old.counts[i]),
    bounds: now.at_most_microseconds,
  };
}

// Where the requests are sorted by their time, `part` of the way: evenly between two bounds, as
// Prometheus has it.
function quantile({counts, bounds}, part) {
  let left = part * counts.reduce((sum, number) => sum + number, 0);
  for (let i = 0; i < bounds.length; ++i) {
    const from = i === 0 ? 0 : bounds[i - 1];
    if (counts[i] > 0 && left <= counts[i]) return from + (bounds[i] - from) * left / counts[i];
    left -= counts[i];
  }
  return bounds[bounds.length - 1];
}

function tileOf(kind, title) {
  if (!shown.has(kind)) {
    const figure = element('span');
    const rest = element('dd', {class: 'rest'});
    const line = shape('polyline');
    const list = document.getElementById('rates');
    list.append(element('div', {}, element('dt', {}, title),
      element('dd', {class: 'figure'}, figure, ' ', element('small', {}, 'a second')), rest,
      element('dd', {'aria-hidden': 'true'},
        shape('svg', {viewBox: `0 0 ${SAMPLES_MAX} 40`, preserveAspectRatio: 'none'}, line))));
    shown.set(kind, {figure, rest, line});
  }
  return shown.get(kind);
}

function drawLine(line, kind) {
  const rates = samples.slice(1).map((sample, i) => since(samples[i], sample, kind).rate);
  const most = Math.max(1, ...rates);
  const points = rates.map((value, i) =>
    `${SAMPLES_MAX - rates.length + 1 + i},${(38 - 36 * value / most).toFixed(1)}`);
  line.setAttribute('points', points.join(' '));
}

export function showLoad(status) {
  const newest = {at: performance.now(), requests: status.requests};
  const last = samples[samples.length - 1];
  // It was started anew, and counts from zero.
  if (last && KINDS.some(([kind]) => last.requests[kind].answered >
                                     newest.requests[kind].answered)) samples = [];
  samples = [...samples, newest].slice(-SAMPLES_MAX);
  const before = samples.find((sample) => newest.at - sample.at <= WINDOW_MS);
  for (const [kind, title] of KINDS) {
    const tile = tileOf(kind, title);
    if (before === newest) {
      say(tile.figure, '…');
      say(tile.rest, 'being measured');
      continue;
    }
    const load = since(before, newest, kind);
    const failed = load.failed > 0 ? `, ${rate(load.failed)} failures per second` : '';
    say(tile.figure, rate(load.rate));
    say(tile.rest, load.rate === 0 ? 'no recent requests' :
      `half within ${latency(quantile(load, 0.5))}, ` +
      `99 % within ${latency(quantile(load, 0.99))}${failed}`);
    drawLine(tile.line, kind);
  }
}
