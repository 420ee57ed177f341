/** Counts the roster exchanges that a change causes among eight hosts, three of them voters. */
import { expect, it, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { Listeners } from '../../src/base/listeners.ts';
import { Admission, type AdmissionDeps } from '../../src/net/members/admission.ts';
import type { Change } from '../../src/roster/entry.ts';
import * as paper from '../roster/support.ts';
import { quietLogger, testClock } from '../support/world.ts';

const { ada, ben, cyd, dov, eve, fay, gus, hal, admit, chainWith, promote, remove } = paper;
const BEFORE = [
  ...[ben, cyd, dov, eve, fay, gus].map((host) => admit(host)),
  ...[ben, cyd].map(promote),
];

/** Returns how many hosts push the change to each of the members. */
async function pushesOf(change: Change): Promise<readonly number[]> {
  const clock = testClock();
  const changes = new Listeners<void>();
  let { view } = chainWith(BEFORE);
  const pushes: PeerId[] = [];
  for (const self of view.members.keys()) {
    const admission = new Admission({ self, protocol: '/roster' }, {
      clock,
      log: quietLogger,
      host: Object.assign(new EventTarget(), { handle: async () => {} }),
      roster: { view: () => view, onChange: (listener: () => void) => changes.add(listener) },
    } as unknown as AdmissionDeps);
    vi.spyOn(admission, 'exchange').mockImplementation(async (peer) => {
      if (peer !== self) pushes.push(peer);
    });
    await admission.start();
  }
  view = chainWith([...BEFORE, change]).view;
  changes.emit();
  clock.advance(10_000);
  return [ada, ben, cyd, dov, eve, fay, gus, hal].map(
    ({ peerId }) => pushes.filter((peer) => peer === peerId).length,
  );
}

it('the voters push a join to each other, and only one of them to each other member', async () => {
  expect(await pushesOf(admit(hal))).toEqual([2, 2, 2, 1, 1, 1, 1, 1]);
});

it('every host pushes a removal to all members', async () => {
  expect(await pushesOf(remove(gus))).toEqual([6, 6, 6, 6, 6, 6, 0, 0]);
});
