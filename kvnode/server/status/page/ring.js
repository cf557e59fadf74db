// SPDX-License-Identifier: Apache-2.0
//
// The ring as a picture: a circle of all slots. Each has the tone of its first node while nodes are
// few; slots that lack a replica have a line around them; inside are those of the chosen node.
import {count, plural, say, shape} from './format.js';

export const TONES = 6;
const CENTRE = 200;
const SLOTS = {radius: 170, width: 24};
const LACKING = {radius: 190, width: 6};
const CHOSEN = {radius: 148, width: 8};
const DEGREES_MIN = 0.8;  // less cannot be seen

const svg = document.getElementById('ring');
const caption = document.getElementById('ring-text');
let drawn = '';

const point = (radius, degrees) => {
  const angle = (degrees - 90) * Math.PI / 180;
  return `${(CENTRE + radius * Math.cos(angle)).toFixed(2)} ` +
         `${(CENTRE + radius * Math.sin(angle)).toFixed(2)}`;
};

// Runs of slots, [first, how many], as one path.
function arcs(runs, slots, {radius, width}, name) {
  const lines = runs.map(([first, length]) => {
    const from = 360 * first / slots;
    const degrees = Math.max(360 * length / slots, DEGREES_MIN);
    const middle = point(radius, from + degrees / 2);
    const arc = `A ${radius} ${radius} 0 0 1`;
    return `M ${point(radius, from)} ${arc} ${middle} ${arc} ${point(radius, from + degrees)}`;
  });
  return shape('path', {class: name, 'stroke-width': width, d: lines.join(' ')});
}

const circle = ({radius, width}, name) =>
  shape('circle', {class: name, cx: CENTRE, cy: CENTRE, r: radius, 'stroke-width': width});

// Runs of the slots of which `isIn(nodes)` is true, neighbours together.
function runsWhere(ring, isIn) {
  const runs = [];
  let first = 0;
  for (const [length, ...nodes] of ring) {
    const last = runs[runs.length - 1];
    if (isIn(nodes)) {
      if (last && last[0] + last[1] === first) last[1] += length;
      else runs.push([first, length]);
    }
    first += length;
  }
  return runs;
}

function middle({count: slots, lacking, replicas}) {
  const large = shape('text', {class: lacking ? 'large bad' : 'large', x: CENTRE, y: CENTRE + 6},
    count(lacking || slots));
  const text = lacking ? `of ${plural(slots, 'slot')} lack a replica` :
    `slots, ${replicas === 1 ? 'one replica' : `${replicas} replicas`} each`;
  return [large, shape('text', {class: 'small', x: CENTRE, y: CENTRE + 32}, text)];
}

// `chosen`: a node or nothing; `choose` is called with the node of a tone that is clicked.
export function showRing({nodes, slots, ring, epoch}, chosen, choose) {
  const state = JSON.stringify([epoch, slots, chosen?.id]);
  if (state === drawn) return;
  drawn = state;
  const parts = [];
  if (nodes.length > TONES) {
    parts.push(circle(SLOTS, 'plain'));
  } else {
    nodes.forEach((node, i) => {
      const faded = chosen && chosen.id !== node.id ? ' faded' : '';
      const path = arcs(runsWhere(ring, ([first]) => first === node.id), slots.count, SLOTS,
        `tone-${i} pick${faded}`);
      path.append(shape('title', {}, node.name));
      path.addEventListener('click', () => choose(node.id));
      parts.push(path);
    });
  }
  if (slots.lacking_runs.length) {
    parts.push(arcs(slots.lacking_runs, slots.count, LACKING, 'lacking'));
  }
  if (chosen) {
    const runs = runsWhere(ring, (list) => list.includes(chosen.id));
    parts.push(circle(CHOSEN, 'chosen-track'), arcs(runs, slots.count, CHOSEN, 'chosen'));
  }
  svg.replaceChildren(...parts, ...middle(slots));
  const tones = nodes.length > TONES ? 'The ring of all slots.' :
    'The ring of all slots; each has the colour of its preferred leader.';
  const lacking = slots.lacking === 0 ? '' :
    ` ${count(slots.lacking)} of ${count(slots.count)} lack a replica.`;
  const inside = chosen ? ` The inner ring shows the slots of ${chosen.name}.` : '';
  say(caption, `${tones}${lacking}${inside} The table has the numbers.`);
}
