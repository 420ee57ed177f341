/** A joining host keeps the trust anchors of its first invitation to a hardened cluster. */

import { expect, it } from 'vitest';
import type { KeyValue } from '../../src/base/ports.ts';
import type { Invitation } from '../../src/roster/invitation.ts';
import { pinAnchors, unpinAnchors, withPinnedAnchors } from '../../src/roster/pinned-anchors.ts';
import { memoryKeyValue } from '../support/world.ts';

const invitation = (digit: number, more: Partial<Invitation> = {}) =>
  ({
    addresses: [`/ip4/127.0.0.1/tcp/${digit}`],
    checkpoint: { epoch: digit, head: new Uint8Array(32).fill(digit) },
    accessList: `${digit}`.repeat(64),
    hardened: true,
    ...more,
  }) as unknown as Invitation;

/** Returns the invitation that a host with this roster uses. */
async function start(
  store: KeyValue,
  given?: Invitation,
  status = 'stranger',
  hardenedAt?: number,
) {
  await pinAnchors(store, given, { status, view: { hardenedAt } } as never);
  return withPinnedAnchors(store, given);
}

function unpin(store: KeyValue, status: string, removedAt = 0, checkpointReached = true) {
  const chain = { membership: { removed: new Map([['self', removedAt]]) } };
  return unpinAnchors(store, { self: 'self', status, checkpointReached, chain } as never);
}

it.each([{}, { accessList: undefined }])('pins them until the admission (%o)', async (more) => {
  const store = memoryKeyValue();
  const first = invitation(1, more);
  expect(await start(store, first)).toEqual(first);
  // The invitation file can be deleted in between.
  expect(await start(store, undefined)).toBeUndefined();
  for (const later of [invitation(2), invitation(3, { hardened: undefined })])
    expect(await start(store, later)).toEqual({ ...first, addresses: later.addresses });
  await unpin(store, 'member');
  expect(await start(store, invitation(4))).toEqual(invitation(4));
});

it('pins nothing for an ordinary cluster', async () => {
  const store = memoryKeyValue();
  for (const one of [1, 2].map((digit) => invitation(digit, { hardened: undefined })))
    expect(await start(store, one)).toEqual(one);
});

it('gives a member of a hardened cluster no list, even after a forged removal', async () => {
  const store = memoryKeyValue();
  const given = invitation(1, { hardened: undefined });
  for (const status of ['member', 'removed'])
    expect(await start(store, given, status, 1)).toEqual(invitation(1, { accessList: undefined }));
});

it.each([
  ['member', 0, false, true],
  ['removed', 2, true, true],
  ['removed', 3, false, true],
  ['removed', 3, true, false],
])(
  'as %s (removal: %i, checkpoint reached: %s), keeps them: %s',
  async (status, at, isReached, keeps) => {
    const store = memoryKeyValue();
    await start(store, invitation(2));
    await unpin(store, status, at, isReached);
    expect((await start(store, invitation(5)))?.checkpoint.epoch).toBe(keeps ? 2 : 5);
  },
);
