/** Which host gets a line of the recovery list that the owners keep. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { bindNames, mergeLines, resolveLines } from '../../src/node/recovery-names.ts';

const id = (since: number): PeerId => `12D3KooW${'abcdefgh'[since]?.repeat(44)}` as PeerId;
const keyOf = (host: string) => ({ recipient: `age-${host}`, passKey: `pass-${host}` });
/** `office:new` is a line for office with the key `new`. */
function line(text: string) {
  const [host = '', key = host] = text.split(':');
  return { host, ...keyOf(key) };
}
const linesOf = (text: string) => text.split(' ').filter(Boolean).map(line);
/** The list in which the hosts have these keys, in the order of their admission. */
const listOf = (keys: string) =>
  keys.split(' ').map((key, i) => ({ peerId: id(i), ...keyOf(key) }));

interface World {
  /** The hosts in the order of their admission. A name that starts with `-` was removed. */
  readonly hosts: string;
  readonly hardenedAt?: number;
  readonly list?: Parameters<typeof bindNames>[1];
}

function viewOf({ hosts, hardenedAt }: World): Parameters<typeof bindNames>[2] {
  const all = hosts.split(' ').map((word, since) => ({ word, since, peerId: id(since) }));
  const byPeer = (isRemoved: boolean) =>
    new Map(
      all
        .filter(({ word }) => word.startsWith('-') === isRemoved)
        .map((one) => [one.peerId, { ...one, name: one.word.replace('-', '') }]),
    );
  return { members: byPeer(false), formerMembers: byPeer(true), hardenedAt } as never;
}

/** Binds the lines on the second host. */
function bind(names: readonly string[], world: World) {
  const { added, unbound } = bindNames(names.map(line), world.list ?? [], viewOf(world), id(1));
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

it('gives the lines of one name to its hosts in the order of their admission', () => {
  const lines = ['attic', 'cellar', 'office:old', 'office:new'];
  expect(bind(lines, { hosts: 'attic cellar -office office', hardenedAt: 0 })).toEqual({
    added: listOf('attic cellar old new'),
    warnings: '',
  });
  expect(bind(lines, { hosts: 'attic cellar office', hardenedAt: 0 })).toEqual({
    added: listOf('attic cellar'),
    warnings: expect.stringContaining('several lines'),
  });
});

describe('recovery add', () => {
  const list = listOf('attic cellar office');
  function add(file: string, hosts: string, waiting = '') {
    const view = viewOf({ hosts });
    const merged = mergeLines(linesOf(file), linesOf(waiting), list, view);
    const { added, unbound } = bindNames(merged, list, view, id(1), linesOf(file));
    return { added, waiting: unbound.map((one) => one.line.host).join(' ') };
  }

  it.each([
    ['one line', 'shed:new', 'office shed'],
    ['the whole list', 'attic cellar office shed:new', 'office shed'],
    ['a list with a renamed host', 'loft:attic shed:new', 'office shed'],
    ['a list with a removed host', 'office shed:new', '-office shed'],
    ['two lines of one name', 'office office:new', '-office office'],
    ['only the second line of a name', 'office:new', '-office office'],
    ['a peer ID', `${id(3)}:new`, 'office'],
  ])('adds the new host from %s, and keeps the waiting lines', (_, file, hosts) => {
    expect(add(file, `attic cellar ${hosts}`, 'barn')).toEqual({
      added: [{ peerId: id(3), ...keyOf('new') }],
      waiting: 'barn',
    });
  });

  it('keeps a line until its host joins', () => {
    expect(add('barn shed', 'attic cellar office', 'barn')).toEqual({
      added: [],
      waiting: 'barn shed',
    });
  });

  it.each(['cellar:thief', 'cellar cellar:thief', `${id(1)}:thief`, 'cellar:attic', 'barn:thief'])(
    'refuses "%s"',
    (file) => expect(() => add(file, 'attic cellar office', 'barn')).toThrow('differs from'),
  );

  it.each(['passKey', 'recipient'])('refuses a line with another %s', (field) => {
    const lines = [{ ...line('cellar'), [field]: 'thief' }];
    expect(() => mergeLines(lines, [], list, viewOf({ hosts: 'attic cellar' }))).toThrow('differs');
  });
});

describe('the name of a host that was removed or renamed', () => {
  /** Returns the keys that the third host adds, by peer ID. */
  function add(file: string, hosts: string, listed: Record<number, string>, waiting = '') {
    const list = Object.entries(listed).map(([i, key]) => ({ peerId: id(+i), ...keyOf(key) }));
    const view = viewOf({ hosts, hardenedAt: 0 });
    const merged = mergeLines(linesOf(file), linesOf(waiting), list, view);
    const { added } = bindNames(merged, list, view, id(2), linesOf(file));
    return Object.fromEntries(added.map(({ peerId, recipient }) => [peerId, recipient]));
  }
  const hosts = 'attic -office shed';

  it.each(['office:new', 'attic shed office:new', 'attic office:new shed'])(
    'waits for the successor in "%s"',
    (file) => {
      const listed = { 0: 'attic', 2: 'shed' };
      expect(add(file, hosts, listed)).toEqual({});
      expect(add(file, `${hosts} office`, listed, 'office:new')).toEqual({ [id(3)]: 'age-new' });
    },
  );

  it("binds on a new host, unless the line is newer than that host's", () => {
    expect(bind(['office', 'shed'], { hosts: '-office shed' }).added).toEqual(
      listOf('office shed'),
    );
    expect(bind(['shed', 'office'], { hosts: '-office shed' }).warnings).toContain('was removed');
    expect(add('office shed', hosts, { 2: 'shed' })).toEqual({ [id(1)]: 'age-office' });
  });

  it('binds on a successor that had only its own line', () => {
    expect(add('office:old office:new', 'attic -office office', { 2: 'new' })).toEqual({
      [id(1)]: 'age-old',
    });
  });

  it('does not bind an announced name, but explains it', () => {
    const announced = [{ peerId: id(0), name: 'loft', formerName: 'attic' }];
    const lines = linesOf('loft');
    expect(bindNames(lines, [], viewOf({ hosts }), id(2), lines, announced)).toMatchObject({
      added: [],
      unbound: [{ warning: expect.stringContaining('if you renamed attic') }],
    });
  });
});

describe('recovery set', () => {
  /** @param name the name that attic announces. */
  function set(file: string, hosts: string, name = 'attic', list = listOf('attic')) {
    const view = viewOf({ hosts });
    const [first, ...others] = view.members.values();
    const members = [{ ...first!, name, formerName: 'attic' }, ...others];
    return resolveLines(linesOf(file), list, view, members);
  }

  it.each(['cellar', 'office'])('ignores that another host announces the name %s', (name) => {
    const file = 'attic cellar office';
    expect(set(file, 'attic cellar -office', name)).toEqual(listOf(file));
  });

  it('accepts the new name of a renamed host', () => {
    expect(set('loft cellar', 'attic cellar', 'loft')).toEqual(listOf('loft cellar'));
  });

  it('needs one line for each host of a repeated name', () => {
    const file = 'attic office:old office:new';
    expect(set(file, 'attic -office office')).toEqual(listOf('attic old new'));
    expect(() => set(file, 'attic office')).toThrow('office is listed twice');
  });

  it('gives the only line of a name to the member, unless its predecessor has that key', () => {
    const peerOf = (file: string) =>
      set(file, 'attic -office office', 'attic', listOf('attic old'))[0]?.peerId;
    expect([peerOf('office:new'), peerOf('office:old')]).toEqual([id(2), id(1)]);
  });
});
