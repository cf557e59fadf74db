// SPDX-License-Identifier: Apache-2.0
//
// The table of nodes. A row is made once and changed where it changes; a click, or Enter, shows
// what is known of its node, and Escape hides it. Of many nodes those in trouble come first.
import {brief, bytes, count, describe, duration, element, plural, say} from './format.js';
import {TONES} from './ring.js';

const FEW = 20;  // so many are shown in their order, without a field to search in
const ROWS_MAX = 25;
const CONTROL_NODES = 5;  // in a larger cluster, some nodes hear each other rarely

const body = document.querySelector('#nodes tbody');
const filter = document.getElementById('filter');
const rows = new Map();  // by id

const isMissing = (node) => node.liveness === 'suspect' || node.liveness === 'dead';
const isOdd = (node) => isMissing(node) || node.state !== 'up' || node.out || node.nearly_full;

// A node knows the leaders of only those slots that it has a replica of.
const knowsLeaders = ({nodes, self, slots}) =>
  nodes.some((node) => node.id === self.id && node.replicas === slots.count);

function stateOf(node, showsSilence) {
  const state = node.out && node.state !== 'leaving' ? 'out' : node.state;
  const silence = showsSilence ? `unreachable ${brief(node.silent_ms / 1000)}` : 'unreachable';
  if (isMissing(node)) return state === 'up' ? silence : `${state}, ${silence}`;
  if (state !== 'up') return state;
  if (node.nearly_full) return 'nearly full';
  return node.liveness === 'alive' ? 'up' : 'not monitored';
}

function rowOf(node, choose) {
  if (!rows.has(node.id)) {
    const name = element('span');
    const chip = element('span', {class: 'chip', 'aria-hidden': 'true'});
    const button = element('button', {type: 'button', 'aria-expanded': 'false',
      'aria-controls': `node-${node.id}`}, chip, name);
    const cells = ['wide', '', 'number', 'number'].map((kind) => element('td', {class: kind}));
    const list = element('dl');
    const details = element('tr', {class: 'details', id: `node-${node.id}`, hidden: ''},
      element('td', {colspan: 5}, list));
    button.addEventListener('click', () => choose(node.id));
    const row = element('tr', {}, element('th', {scope: 'row'}, button), ...cells);
    rows.set(node.id, {row, details, button, chip, name, cells, list});
  }
  return rows.get(node.id);
}

function detailsOf(node, status) {
  const heard = node.id === status.self.id ? 'serves this page' :
    node.liveness === null ? `${status.self.name} does not monitor it` :
    `${duration(node.silent_ms / 1000)} ago`;
  return [
    ['Last heartbeat', heard, isMissing(node)],
    ['Client address', node.address],
    ['Peer address', node.peer_address],
    ['Rack', node.rack || 'none'],
    ['Weight', count(node.weight)],
    ['Preferred leader of', plural(node.first_replicas, 'slot')],
    ['Map', node.map_epoch === status.epoch ? `epoch ${node.map_epoch}, up to date` :
      `epoch ${node.map_epoch}; this node has ${status.epoch}`],
  ];
}

function updateRow(node, tone, status, chosen, choose) {
  const {row, details, button, chip, name, cells, list} = rowOf(node, choose);
  const isChosen = chosen?.id === node.id;
  say(name, node.name);
  chip.className = tone < TONES ? `chip tone-${tone}` : 'chip';
  chip.hidden = tone >= TONES;
  const state = stateOf(node, status.nodes.length <= CONTROL_NODES);
  const leads = knowsLeaders(status) ? node.leaders : node.first_replicas;
  [node.rack || '–', state, count(node.replicas), count(leads)].forEach(
    (text, i) => say(cells[i], text));
  cells[1].classList.toggle('bad', isMissing(node));
  button.setAttribute('aria-expanded', String(isChosen));
  details.hidden = !isChosen;
  if (isChosen) describe(list, detailsOf(node, status));
  return [row, details];
}

function summaryOf(nodes) {
  const racks = new Set(nodes.map((node) => node.rack)).size;
  const missing = nodes.filter(isMissing).length;
  const where = racks > 1 ? ` in ${plural(racks, 'rack')}` : '';
  return `${plural(nodes.length, 'node')}${where}, ` +
    `${missing ? `${count(missing)} unreachable` : 'all reachable'}`;
}

function movementOf({moving, heal_after_ms: delay, maintenance, move_bytes_per_second: limit}) {
  const pace = limit ? ` at up to ${bytes(limit)}/s per node` : '';
  const moves = moving ? `Moving ${plural(moving, 'slot')}${pace}. ` : '';
  if (maintenance) return `${moves}Healing is suspended for maintenance.`;
  if (!delay) return `${moves}Automatic healing is off.`;
  return `${moves}A dead node's replicas are rebuilt after ${duration(delay / 1000)}.`;
}

function matches(node, words) {
  const text = `${node.name} ${node.rack} ${stateOf(node, false)}`.toLowerCase();
  return words.every((word) => text.includes(word));
}

// `chosen`: a node or nothing; `choose` is called with the id of the node whose row is clicked.
export function showNodes(status, chosen, choose) {
  const {nodes} = status;
  const many = nodes.length > FEW;
  const words = many ? filter.value.toLowerCase().split(/\s+/).filter(Boolean) : [];
  let listed = nodes.filter((node) => matches(node, words));
  if (many) listed = [...listed.filter(isOdd), ...listed.filter((node) => !isOdd(node))];
  if (chosen && listed.indexOf(chosen) >= ROWS_MAX) listed = [chosen, ...listed];
  const shown = listed.slice(0, ROWS_MAX);
  const tones = new Map(nodes.length > TONES ? [] : nodes.map((node, i) => [node.id, i]));
  const wanted = shown.flatMap((node) =>
    updateRow(node, tones.get(node.id) ?? TONES, status, chosen, choose));
  // Moving a row would take the focus from it.
  if (wanted.length !== body.children.length || wanted.some((row, i) => row !== body.children[i])) {
    const focused = document.activeElement;
    body.replaceChildren(...wanted);
    if (focused?.isConnected) focused.focus();
  }
  say(document.getElementById('leads'), knowsLeaders(status) ? 'Leads' : 'Should lead');
  say(document.getElementById('nodes-summary'), summaryOf(nodes));
  say(document.getElementById('movement'), movementOf(status.movement));
  document.getElementById('search').hidden = !many;
  const more = document.getElementById('more');
  more.hidden = listed.length <= ROWS_MAX;
  say(more, `and ${plural(listed.length - shown.length, 'more node')}; search for them above`);
}

export function onFilter(show) {
  filter.addEventListener('input', show);
}

export function focusNode(id) {
  rows.get(id)?.button.focus();
}
