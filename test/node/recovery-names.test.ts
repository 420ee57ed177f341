/** Which host gets a line of the recovery list that `init` or `join` was given. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { bindNames } from '../../src/node/recovery-names.ts';

const id = (since: number): PeerId => `12D3KooW${'abcdefgh'[since]?.repeat(44)}` as PeerId;
const keyOf = (host: string) => ({ recipient: `age-${host}`, passKey: `pass-${host}` });
const line = (host: string) => ({ host, ...keyOf(host) });

interface World {
  /** The hosts in the order of their admission. A name that starts with `-` was removed. */
  readonly hosts: string;
  readonly hardenedAt?: number;
  readonly list?: Parameters<typeof bindNames>[1];
}

/** Binds the lines on the second host. */
function bind(names: readonly string[], { hosts, hardenedAt, list = [] }: World) {
  const all = hosts.split(' ').map((word, since) => ({ word, since, peerId: id(since) }));
  const byPeer = (isRemoved: boolean) =>
    new Map(
      all
        .filter(({ word }) => word.startsWith('-') === isRemoved)
        .map((one) => [one.peerId, { ...one, name: one.word.replace('-', '') }]),
    );
  const view = { members: byPeer(false), formerMembers: byPeer(true), hardenedAt };
  const { added, unbound } = bindNames(names.map(line), list, view as never, id(1));
  return { added, warnings: unbound.map(({ warning }) => warning).join('\n') };
}

it('binds the members, and keeps the line of a host that has not joined', () => {
  expect(bind(['attic', 'cellar', 'office'], { hosts: 'attic cellar', hardenedAt: 0 })).toEqual({
    added: [
      { peerId: id(0), ...keyOf('attic') },
      { peerId: id(1), ...keyOf('cellar') },
    ],
    warnings: 'the line for office is not in use, because it has not joined yet',
  });
});

it('binds a later host only if a hardened cluster admitted it', () => {
  const hosts = 'attic cellar office';
  expect(bind(['office'], { hosts, hardenedAt: 0 }).added).toMatchObject([{ peerId: id(2) }]);
  for (const world of [{ hosts }, { hosts, hardenedAt: 3 }]) {
    expect(bind(['attic', 'office'], world)).toEqual({
      added: [{ peerId: id(0), ...keyOf('attic') }],
      warnings: expect.stringContaining('not hardened'),
    });
  }
});

it.each(['attic cellar office office', 'attic cellar -office office'])(
  'does not choose between the namesakes in "%s"',
  (hosts) => {
    expect(bind(['office'], { hosts, hardenedAt: 0 })).toEqual({
      added: [],
      warnings: expect.stringContaining('several hosts'),
    });
    expect(bind([id(3)], { hosts, hardenedAt: 0 }).added).toMatchObject([{ peerId: id(3) }]);
  },
);

it('never moves a bound key to a namesake, even if a crash left its line pending', () => {
  const list = [{ peerId: id(7), ...keyOf('office') }];
  const world = { hosts: 'attic cellar office', hardenedAt: 0, list };
  expect(bind(['office'], world)).toEqual({ added: [], warnings: '' });
});

it('never gives a host a second key', () => {
  const world = { hosts: 'attic cellar', hardenedAt: 0 };
  const expected = { warnings: expect.stringContaining('has another recovery key') };
  const list = [{ peerId: id(0), ...keyOf('old') }];
  expect(bind(['attic'], { ...world, list })).toEqual({ added: [], ...expected });
  expect(bind([id(0), 'attic'], world)).toEqual({ added: [expect.anything()], ...expected });
});

it('gives a host the line with its own name, although the host that it replaces had that name', () => {
  expect(bind(['office'], { hosts: '-office office', hardenedAt: 0 })).toEqual({
    added: [{ peerId: id(1), ...keyOf('office') }],
    warnings: '',
  });
});
