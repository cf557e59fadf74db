// SPDX-License-Identifier: Apache-2.0
//
// The status page of a node: asks /status.json every two seconds, as long as somebody looks, and
// shows it.
import {bytes, count, duration, element, plural, say, shape} from './format.js';
import {showLoad} from './load.js';
import {focusNode, onFilter, showNodes} from './nodes.js';
import {showRing} from './ring.js';
import {showVolumes} from './volumes.js';

const EVERY_MS = 2000;
const PATIENCE_MS = 8000;
const FINDINGS_MAX = 6;
const EXPIRY_NEAR_DAYS = 14;
const FULL_PART = 0.85;  // as kvctl doctor has it

const $ = (id) => document.getElementById(id);
let status = null;    // the last that came, with its ring
let answeredAt = null;
let chosenId = null;
let timer = 0;

// --- health --------------------------------------------------------------------------------------

function showSentence(sentence, bad) {
  say($('sentence'), sentence);
  $('health').classList.toggle('trouble', bad);
  document.title = `${bad ? '⚠ ' : ''}${sentence} – Metaring`;
}

function showFindings(findings) {
  const key = JSON.stringify(findings);
  const list = $('findings');
  if (list.dataset.key === key) return;
  list.dataset.key = key;
  const items = findings.slice(0, FINDINGS_MAX).map((finding) =>
    element('li', {class: finding.severity}, element('strong', {}, finding.text),
      element('p', {}, `${finding.advice}: `, element('code', {}, finding.command))));
  const left = findings.length - items.length;
  if (left > 0) {
    items.push(element('li', {},
      element('p', {}, `and ${count(left)} more, which `, element('code', {}, 'kvctl doctor'),
        ' lists')));
  }
  list.replaceChildren(...items);
}

// --- this node -----------------------------------------------------------------------------------

// A bar is for the eye; its text says the same.
function factOf(title) {
  const used = shape('rect', {class: 'used', height: 4});
  const text = element('dd');
  const bar = element('dd', {'aria-hidden': 'true'},
    shape('svg', {viewBox: '0 0 100 4', preserveAspectRatio: 'none'},
      shape('rect', {class: 'track', width: 100, height: 4}), used));
  return {whole: element('div', {}, element('dt', {}, title), text, bar), text, bar, used};
}

const facts = new Map();

function showFact(title, text, part, bad) {
  if (!facts.has(title)) {
    facts.set(title, factOf(title));
    $('facts').append(facts.get(title).whole);
  }
  const fact = facts.get(title);
  say(fact.text, text);
  fact.text.classList.toggle('bad', Boolean(bad));
  fact.bar.classList.toggle('bad', Boolean(bad));
  fact.bar.hidden = part === null;
  fact.used.setAttribute('width', 100 * Math.min(part ?? 0, 1));
}

function showCertificates({certificates, time_ms: now}) {
  const names = {node: 'Certificate', ca: 'Certificate authority', crl: 'Revocation list'};
  for (const [name, title] of Object.entries(names)) {
    if (!(name in certificates)) continue;
    const left = certificates[name] - now / 1000;
    const day = new Date(certificates[name] * 1000).toISOString().slice(0, 10);
    showFact(title, left > 0 ? `valid for ${duration(left)}, until ${day}` : `expired on ${day}`,
      null, left < EXPIRY_NEAR_DAYS * 86400);
  }
}

function showEventual({eventual, time_ms: now}) {
  if (!eventual) return;
  const {hints, hint_bytes: size, agreed_at_ms: agreedAt, failure} = eventual;
  const agreed = agreedAt === null ? 'replicas not compared yet' :
    `replicas last agreed ${duration(Math.max(now - agreedAt, 0) / 1000)} ago`;
  showFact('Eventual', failure ?? `${plural(hints, 'hint')} pending (${bytes(size)}); ${agreed}`,
    null, Boolean(failure));
}

function showOwn() {
  const {self, disk, store, queues} = status;
  say($('own-title'), `This node: ${self.name}`);
  if (disk.size_bytes) {
    const part = 1 - disk.free_bytes / disk.size_bytes;
    showFact('Disk', `${bytes(disk.free_bytes)} of ${bytes(disk.size_bytes)} free`, part,
      part > 0.95);
  }
  if (store) {
    const part = store.quota_bytes ? store.used_bytes / store.quota_bytes : null;
    const quota = store.quota_bytes ? ` of ${bytes(store.quota_bytes)} allowed` : '';
    showFact('Data', `${bytes(store.used_bytes)}${quota}, ${plural(store.keys, 'record')}`, part,
      store.full || part > FULL_PART);
  }
  showCertificates(status);
  const waiting = Object.values(queues).reduce((sum, queue) => sum + queue.length, 0);
  showFact('In progress', plural(waiting, 'request'), null);
  if ('leaders' in self) {
    const state = self.under_replicated === 0 ? 'all up to date' :
      `of which ${count(self.under_replicated)} are under-replicated`;
    const damaged = self.damaged ? `; ${count(self.damaged)} damaged` : '';
    showFact('Replicas', `${count(self.replicas)}; leads ${count(self.leaders)}, ` +
      `${state}${damaged}`, null, self.under_replicated > 0 || self.damaged > 0);
  }
  showEventual(status);
  showFact('Running', `${self.software}, for ${duration(self.uptime_seconds)}`, null);
}

// --- keyspaces -----------------------------------------------------------------------------------

function showKeyspaces({keyspaces = [], keyspace_count: total = 0}) {
  $('keyspaces').hidden = keyspaces.length === 0;
  $('more-keyspaces').hidden = total <= keyspaces.length;
  say($('more-keyspaces'), `and ${count(total - keyspaces.length)} more; see kvctl keyspace list`);
  const body = $('keyspaces').querySelector('tbody');
  const key = JSON.stringify(keyspaces);
  if (body.dataset.key === key) return;
  body.dataset.key = key;
  body.replaceChildren(...keyspaces.map(({name, volume, write_ack: ack, replicas, conflict, consistency}) =>
    element('tr', {}, element('th', {scope: 'row'}, name),
      element('td', {}, conflict ? `eventual, ${conflict}` :
        volume === null ? '…' : volume ? 'volume' : 'keyspace'),
      element('td', {class: 'wide'}, consistency ? `level ${consistency}` :
        ack === 'majority' ? 'a majority' : 'all in-sync replicas'),
      element('td', {class: 'number'}, count(replicas)))));
}

// --- all -----------------------------------------------------------------------------------------

function choose(id) {
  chosenId = chosenId === id ? null : id;
  showCluster();
}

function showCluster() {
  if (!status?.nodes) return;
  const chosen = status.nodes.find((node) => node.id === chosenId);
  showRing(status, chosen, choose);
  showNodes(status, chosen, choose);
}

function show() {
  showSentence(status.sentence, !status.well);
  showFindings(status.findings);
  const cluster = status.cluster_id ? `cluster ${status.cluster_id.slice(0, 8)}, ` : '';
  say($('viewpoint'), `${cluster}as seen by ${status.self.name}`);
  showLoad(status);
  showOwn();
  showVolumes(status);
  showKeyspaces(status);
  showCluster();
  $('load').hidden = $('own').hidden = false;
  $('cluster').hidden = !status.nodes;
}

function showSilence() {
  const name = status?.self.name ?? 'The node';
  showSentence(`${name} is not responding.`, true);
  if (answeredAt) say($('viewpoint'), `last updated at ${answeredAt.toLocaleTimeString()}`);
}

async function ask() {
  const known = status?.ring ? `?epoch=${status.epoch}` : '';
  const answer = await fetch(`/status.json${known}`, {signal: AbortSignal.timeout(PATIENCE_MS)});
  if (!answer.ok) throw new Error(`status ${answer.status}`);
  const next = await answer.json();
  if (next.nodes) next.ring ??= status.ring;
  return next;
}

async function refresh() {
  clearTimeout(timer);
  if (document.hidden) return;  // visibilitychange goes on
  let next = null;
  try {
    next = await ask();
  } catch {
    showSilence();
  }
  if (next) {
    status = next;
    answeredAt = new Date();
    show();
  }
  clearTimeout(timer);
  timer = setTimeout(refresh, EVERY_MS);
}

document.addEventListener('visibilitychange', refresh);
document.addEventListener('keydown', (event) => {
  if (event.key !== 'Escape' || chosenId === null) return;
  const id = chosenId;
  choose(id);
  focusNode(id);
});
onFilter(showCluster);
refresh();
