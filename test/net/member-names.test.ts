/** Tests members' display names across renames and restarts. */

import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { MemberNames } from '../../src/net/members/names.ts';
import type { RosterView } from '../../src/roster/types.ts';
import { testSettings } from '../support/settings.ts';
import { memoryKeyValue, quietLogger, testClock } from '../support/world.ts';
import { peerIdOf } from './support.ts';

const [ada, ben, cyd] = (await Promise.all(['ada', 'ben', 'cyd'].map(peerIdOf))) as [
  PeerId,
  PeerId,
  PeerId,
];

/** Ada's view of the names. `again` restarts her on the same store. */
function world(hardenedAt?: number) {
  const members = new Map<PeerId, { readonly name?: string }>([
    [ada, { name: 'vm' }],
    [ben, { name: 'vm' }],
    [cyd, {}],
  ]);
  const store = memoryKeyValue();
  const clock = testClock();
  const deps = { store, clock, log: quietLogger, settings: testSettings(), self: ada };
  const formerMembers = new Map<PeerId, { readonly name?: string }>();
  const roster = () => ({ members, formerMembers, hardenedAt }) as unknown as RosterView;
  const again = async (ownName: string): Promise<MemberNames> => {
    const names = new MemberNames({ ...deps, roster, ownName });
    await names.load();
    return names;
  };
  return { again, clock, members, formerMembers, store };
}

it("uses the last announced name, and reports the roster's as the former name", async () => {
  const names = await world().again('attic');
  names.record(ben, 'cellar');
  expect(names.list()).toEqual([
    { peerId: ada, name: 'attic', formerName: 'vm' },
    { peerId: ben, name: 'cellar', formerName: 'vm' },
    { peerId: cyd },
  ]);
  names.record(ben, 'vm');
  expect(names.of(ben)).toEqual({ peerId: ben, name: 'vm' });
});

it("ignores an announcement of another member's name or ID in a hardened cluster", async () => {
  const { again, members } = world(1);
  for (const [name, peerId] of Object.entries({ ada, ben, cyd })) {
    const member = { peerId, name };
    members.set(peerId, member);
  }
  const names = await again('ada');
  for (const name of ['cyd', cyd, cyd.slice(0, 20), `12D3KooW..${cyd.slice(-6)}`]) {
    names.record(ben, name);
    expect([names.of(ben), names.reference(cyd)]).toEqual([{ peerId: ben, name: 'ben' }, 'cyd']);
  }
  names.record(ben, 'shed');
  expect(names.of(ben).name).toBe('shed');
});

it("keeps an offline host's new name across a restart, until it leaves the roster", async () => {
  const { again, clock, members } = world();
  const names = await again('attic');
  names.record(ben, 'cellar');
  names.record(cyd, 'roof');
  clock.advance(1_000);
  expect((await again('attic')).of(ben).name).toBe('cellar');
  members.delete(cyd);
  names.record(ben, 'shed');
  await names.stop();
  members.set(cyd, {});
  const later = await again('loft');
  expect(later.list().map(({ name }) => name)).toEqual(['loft', 'shed', undefined]);
});

it("keeps a removed host's last name across a restart", async () => {
  const { again, members, formerMembers } = world();
  const names = await again('attic');
  names.record(ben, 'cellar');
  members.delete(ben);
  formerMembers.set(ben, { name: 'vm' });
  await names.stop();
  const later = await again('attic');
  expect(later.removed()).toEqual([{ peerId: ben, name: 'cellar', formerName: 'vm' }]);
  expect(later.list().map(({ peerId }) => peerId)).toEqual([ada, cyd]);
});

it.each(['a\u001b[2Jb', 'two words', '', '-rf', 'x'.repeat(64)])(
  'ignores the invalid name %j',
  async (name) => {
    const names = await world().again('attic');
    names.record(ben, name);
    expect(names.of(ben)).toEqual({ peerId: ben, name: 'vm' });
  },
);

it('ignores corrupt stored names', async () => {
  const { again, store } = world();
  await store.put('names', utf8Bytes('no names'));
  expect((await again('attic')).of(ben).name).toBe('vm');
});
