// SPDX-License-Identifier: Apache-2.0
//
// The table of volumes. A figure that the node does not know leaves its cell empty.
import {bytes, count, element, plural} from './format.js';

const line = (text, bad) => element('div', bad ? {class: 'bad'} : {}, text);

function sizeLines({bytes_used: used, max_bytes: max, inodes_used: inodes, max_inodes: inodesMax}) {
  if (used === undefined) return [];
  return [line(max ? `${bytes(used)} of ${bytes(max)}` : bytes(used), used >= max),
    line(inodesMax ? `${count(inodes)} of ${plural(inodesMax, 'inode')}` : plural(inodes, 'inode'),
      inodes >= inodesMax)];
}

function snapshotLines({snapshots, snapshot_bytes_held: held, newest_snapshot_ms: newest,
  schedule_failure: failure}) {
  if (snapshots === undefined) return [];
  const holding = snapshots > 0 && held !== undefined ? `, holding ${bytes(held)}` : '';
  const lines = [line(count(snapshots) + holding)];
  if (newest) lines.push(line(`newest ${new Date(newest).toLocaleString()}`));
  if (failure) lines.push(line(`schedule failing: ${failure}`, true));
  return lines;
}

export function showVolumes({volumes = [], volumes_omitted: omitted = 0}) {
  const section = document.getElementById('volumes');
  section.hidden = volumes.length === 0;
  document.getElementById('more-volumes').hidden = omitted === 0;
  const body = section.querySelector('tbody');
  const key = JSON.stringify(volumes);
  if (body.dataset.key === key) return;
  body.dataset.key = key;
  body.replaceChildren(...volumes.map((volume) =>
    element('tr', {}, element('th', {scope: 'row'}, volume.name),
      element('td', {}, ...sizeLines(volume)),
      element('td', {class: 'number'}, 'mounts' in volume ? count(volume.mounts) : ''),
      element('td', {class: 'number'}, ...snapshotLines(volume)))));
}
