/** Tests the counts and the remedy that follow from the holders' reports on a key. */
import { describe, expect, it } from 'vitest';
import { assessKey, type Remedy } from '../../../src/mpc/redundancy/assessment.ts';
import { remedyText } from '../../../src/mpc/redundancy/remedy-text.ts';
import { type HostState, type Hosts, keyFacts, link } from '../../support/key-facts.ts';

const assess = (changes: Hosts, self = 'attic') =>
  assessKey(keyFacts({ attic: {}, cellar: {}, shed: {}, ...changes }, 2, self));

function advice(changes: Hosts, self = 'attic'): string | undefined {
  const { remedy } = assess(changes, self);
  return remedy && remedyText(remedy, 'ca', { self, nameOf: String }).text;
}

const unknown: HostState = { share: 'unknown', isChecked: false };
const gone: HostState = { ...unknown, isOffline: true };
const damaged: HostState = { share: 'damaged' };
const empty: HostState = { share: 'missing' };
const old: HostState = { share: 'outdated', retained: [link(1)] };
const ahead: HostState = { share: 'outdated', retained: [link(3)] };
const rival = (epoch: number): HostState => ({
  ...empty,
  conflict: { configHash: 'other', epoch },
});

it('suggests no hash from unproven reports for a protected key', () => {
  const { remedy } = assessKey({
    ...keyFacts({ attic: {}, cellar: rival(9), shed: rival(9) }, 2, 'attic'),
    recovery: { state: 'protected', unlisted: [], snapshot: undefined },
  });
  expect(remedyText(remedy!, 'ca', { self: 'attic', nameOf: String }).text).toContain(
    '`sudo bzzz key trust ca HASH`, copying HASH from `bzzz key show ca` on a holder that you trust',
  );
});

describe('an unusable protected key', () => {
  function remedyOf(changes: Hosts, state: 'protected' | 'unconfirmed' = 'protected') {
    const facts = keyFacts({ attic: {}, cellar: {}, shed: {}, ...changes });
    return assessKey({ ...facts, recovery: { state, unlisted: [], snapshot: undefined } }).remedy;
  }
  const stepsOf = (remedy: Remedy | undefined): readonly string[] =>
    remedy ? [`${remedy.action} ${remedy.hosts}`, ...stepsOf(remedy.otherwise)] : [];
  const restored: HostState = { share: 'unconfirmed', isStopped: true, isUnconfirmed: true };

  it.each<[string, Hosts]>([
    ['no share', { attic: empty, cellar: empty, shed: empty }],
    ['one share of each epoch', { cellar: old, shed: empty }],
    ['one intact share', { cellar: damaged, shed: empty }],
    ['restored holders', { attic: restored, cellar: restored }],
  ])('has the same remedy with %s', (_, hosts) => {
    expect(remedyText(remedyOf(hosts)!, 'ca', { self: 'attic', nameOf: String }).text).toBe(
      'run `sudo bzzz recovery unlock -i -` on each of attic, cellar, shed; if the key is still unusable, ' +
        'search for shares there with `sudo bzzz key recover ca --participants attic,cellar,shed --dry-run`, ' +
        'and then run it on each without --dry-run',
    );
  });

  it('needs its absent holders first, because a recovery drops them', () => {
    expect(stepsOf(remedyOf({ cellar: empty, shed: gone }))).toEqual([
      'start-host shed',
      'recover-key attic,cellar',
      'restore shed',
    ]);
    expect(stepsOf(remedyOf({ cellar: empty, shed: { removedAt: 5 } }))).toEqual([
      'recover-roster shed',
      'recover-key attic,cellar',
    ]);
  });

  it('needs no recovery key if it was only stopped', () => {
    const stopped = { isStopped: true };
    expect(stepsOf(remedyOf({ cellar: stopped, shed: gone }))).toEqual(['start-key cellar']);
  });

  it('is recovered without a holder whose rules are refused', () => {
    expect(stepsOf(remedyOf({ cellar: empty, shed: rival(9) }))).toEqual([
      'recover-key attic,cellar,shed',
      'recover-key attic,cellar',
      'resolve shed',
    ]);
  });

  it('falls back on former holders only while they may have shares or seals', () => {
    const hosts = { cellar: empty, shed: empty, barn: { ...empty, isFormer: true } };
    expect(remedyOf(hosts)?.otherwise).toBeUndefined();
    const earlier = { action: 'recover-key', on: ['attic', 'barn'], returning: ['barn'] };
    expect(remedyOf(hosts, 'unconfirmed')?.otherwise).toMatchObject(earlier);
    expect(remedyOf({ ...hosts, attic: old })?.otherwise).toMatchObject(earlier);
  });
});

it('suggests no recovery that this host would refuse for lowering the threshold', () => {
  const remedyWith = (threshold: number) => {
    const cellar = { ...old, conflict: { configHash: 'other', epoch: 9, threshold } };
    return assessKey(keyFacts({ attic: old, cellar, shed: {} }, 3, 'attic')).remedy;
  };
  expect(remedyWith(3)?.action).toBe('recover-key');
  expect(remedyWith(2)).toMatchObject({ action: 'resolve', hosts: ['cellar'] });
});

it('leaves out a participant with a lower threshold if the others have enough shares', () => {
  const barn = { ...old, conflict: { configHash: 'other', epoch: 9, threshold: 2 } };
  const kept = { ...old, retained: [link(1, 3)] };
  const facts = keyFacts({ attic: kept, cellar: kept, shed: kept, barn }, 3, 'attic');
  expect(assessKey(facts).remedy).toMatchObject({
    action: 'recover-key',
    on: ['attic', 'cellar', 'shed'],
  });
});

it('does not suggest repeating a recovery that other hosts have completed', () => {
  const recovered = { ...ahead, conflict: { configHash: 'other', epoch: 3, threshold: 2 } };
  const hosts = {
    attic: recovered,
    cellar: {},
    shed: empty,
    barn: { ...recovered, isFormer: true },
  };
  expect(assessKey(keyFacts(hosts, 3, 'cellar')).remedy).toMatchObject({
    action: 'resolve',
    hosts: ['attic', 'barn'],
  });
});

it('suggests a recovery instead of trusting holders that have not proved their shares', () => {
  const moved = {
    share: 'outdated',
    retained: [link(2)],
    conflict: { configHash: 'other', epoch: 3 },
  } as const;
  const unproven = { ...moved, conflict: { ...moved.conflict, isUnproven: true } };
  expect(assess({ cellar: moved, shed: unproven }).remedy?.action).toBe('trust');
  expect(assess({ cellar: unproven, shed: unproven }).remedy?.action).toBe('recover-key');
});

it('raises no alarm for unchecked shares, and does not count them as verified', () => {
  expect(assess({ cellar: unknown, shed: unknown })).toMatchObject({
    ...{ state: 'healthy', verified: 1, spare: 1, remedy: undefined },
  });
  expect(assess({ shed: { ...unknown, share: 'outdated' } }).state).toBe('healthy');
  expect(assess({ shed: { ...empty, role: 'delegate' } }).state).toBe('healthy');
});

it('does not wait for an exported share to help with a repair', () => {
  const { remedy } = assess({ cellar: damaged, shed: { ...empty, role: 'delegate' } });
  expect(remedy?.action).toBe('none');
});

it.each<[string, Hosts, RegExp]>([
  ['a damaged share', { shed: damaged }, /^run `bzzz key repair ca shed`$/],
  [
    'a damaged share and an unchecked helper',
    { shed: damaged, cellar: unknown },
    /doctor.* on cellar/,
  ],
  [
    'a damaged share of a stopped key',
    { shed: { ...damaged, isStopped: true } },
    /key start ca` on shed/,
  ],
  ['an offline holder', { shed: gone }, /^bring shed back online$/],
  [
    'a removed holder',
    { shed: { removedAt: 5 } },
    /invite a new host.*replace shed NEW` on each of attic, cellar/,
  ],
  ['a holder with another history', { shed: rival(1) }, /key trust ca rules` on shed$/],
  ['one holder that claims a newer history', { shed: rival(9) }, /key trust ca rules` on shed$/],
  ['a lost temporary share', { shed: { ...empty, role: 'temporary' } }, /key reshare ca/],
])('a key with %s is degraded', (_, hosts, remedy) => {
  expect(assess(hosts)).toMatchObject({ state: 'degraded', spare: 0 });
  expect(advice(hosts)).toMatch(remedy);
});

it.each<[string, Hosts, RegExp]>([
  [
    'a damaged share and an offline helper',
    { cellar: empty, shed: gone },
    /^bring shed back online; .*bzzz restore .* shed, or .*key recover ca .*--from FILE/,
  ],
  [
    'unconfirmed restores',
    { attic: { isStopped: true }, cellar: { isStopped: true }, shed: gone },
    /key start ca` on each of attic, cellar/,
  ],
  [
    'two old shares',
    { cellar: old, shed: old },
    /^run `sudo bzzz key recover ca --participants attic,cellar,shed` on each/,
  ],
  [
    'two old shares and no survivor',
    { attic: old, cellar: old, shed: gone },
    /^run .*--participants attic,cellar` on each/,
  ],
  [
    'new holders that never returned',
    { attic: { retained: [link(1)] }, cellar: gone, shed: gone, barn: { ...old, isFormer: true } },
    /^bring cellar, shed back online; .*--participants attic,barn`/,
  ],
  [
    'one intact share',
    { cellar: damaged, shed: empty },
    /if you have host backups, .*backup verify.*key recover ca .*--from FILE/,
  ],
  [
    'an offline host that may have an old share',
    { attic: old, cellar: empty, shed: gone },
    /^bring shed back/,
  ],
  [
    'removed holders',
    {
      cellar: { removedAt: 5 },
      shed: { removedAt: 7 },
      barn: { ...empty, isFormer: true, removedAt: 6 },
    },
    /roster recover .* --from-epoch 4 /,
  ],
  [
    'a recovery that this host missed',
    { cellar: rival(9), shed: rival(9) },
    /key trust ca other`$/,
  ],
  [
    'a removed holder and one other share',
    { cellar: damaged, shed: { removedAt: 5 } },
    /invite the removed holders/,
  ],
  ['a refresh that this host missed', { cellar: ahead, shed: ahead }, /^run `bzzz doctor`/],
  ['a lost and a removed holder', { cellar: gone, shed: { removedAt: 5 } }, /online; .*-epoch 4/],
  ['one share of each epoch', { cellar: old, shed: empty }, /backup verify.*too few shares/],
])('a key with %s is unusable, and no host suggests a repair', (_, hosts, remedy) => {
  expect(assess(hosts).state).toBe('unusable');
  expect(advice(hosts)).toMatch(remedy);
  for (const self of ['attic', 'cellar', 'shed'])
    expect(advice(hosts, self)).not.toContain('repair');
});

it('sends a host that cannot propose a repair to one that can', () => {
  expect(advice({ shed: damaged }, 'observer')).toBe('run `bzzz key repair ca shed` on shed');
});

it('suggests only a return to the roster on a removed host', () => {
  expect(advice({ attic: { ...damaged, removedAt: 5 } })).toContain(
    '--voters HOST,... --from-epoch 4 ',
  );
});

it('never proposes a removed holder as a voter, because it may be stolen', () => {
  for (const self of ['attic', 'cellar']) {
    const text = advice({ shed: { removedAt: 5 }, attic: { removedAt: 6 } }, self);
    expect(text).toContain('--voters HOST,... --from-epoch 4 --without HOST,...` on every trusted');
  }
});

describe('hosts that do not hold the key', () => {
  const forger: HostState = { ...rival(9), isFormer: true };
  const former: HostState = { ...old, isFormer: true };

  it('cannot have a holder trust their history', () => {
    expect(advice({ shed: gone, barn: forger, loft: forger })).toBe('bring shed back online');
    expect(advice({ shed: rival(9), barn: forger })).not.toContain('key trust');
    expect(advice({ cellar: gone, shed: gone, barn: forger, loft: forger })).not.toContain('trust');
  });

  it('take no part in a recovery that the holders can run alone', () => {
    expect(advice({ cellar: old, shed: old, barn: former, loft: former })).toContain(
      '--participants attic,cellar,shed`',
    );
  });

  it('are named in a warning if a recovery needs them', () => {
    expect(advice({ attic: old, cellar: empty, shed: empty, barn: former })).toMatch(
      /^if you trust barn to hold the key again, .*--participants attic,barn`/,
    );
  });

  it('are not suggested as successors, because any voter can admit them', () => {
    expect(advice({ shed: { removedAt: 5 }, barn: former })).toContain('replace shed NEW`');
  });
});

it('a dispute with hosts that have gone offline does not hide the remedy', () => {
  const forger = { conflict: { configHash: 'forged', epoch: 3 }, isOffline: true };
  const hosts = {
    attic: {},
    cellar: { isStopped: true },
    shed: forger,
    barn: { ...forger, isFormer: true },
  };
  expect(assessKey(keyFacts(hosts)).remedy).toMatchObject({ action: 'start-key', on: ['cellar'] });
});

it('suggests a removed former holder that never reported, if its old share is the last resort', () => {
  const fallback = (attic: HostState) => {
    const facts = keyFacts({
      attic,
      cellar: {},
      shed: gone,
      barn: { isFormer: true, removedAt: 7 },
    });
    const measurement = { ...facts.measurement, formerHolders: [] };
    return assessKey({ ...facts, measurement }).remedy?.otherwise;
  };
  expect(fallback(empty)?.otherwise).toBeUndefined();
  expect(fallback(old)).toMatchObject({
    action: 'restore',
    otherwise: { action: 'recover-roster', hosts: ['barn'] },
  });
});

it('suggests removed former holders if only they can have a threshold of shares', () => {
  const removed: HostState = { ...gone, isFormer: true, removedAt: 7 };
  const remedyWith = (loft: HostState, cellar = empty) =>
    assessKey(keyFacts({ attic: empty, cellar, barn: removed, loft })).remedy;
  expect(remedyWith({ ...removed, removedAt: 5 })).toMatchObject({
    action: 'recover-roster',
    hosts: ['barn', 'loft'],
    fromEpoch: 4,
    otherwise: { action: 'none' },
  });
  expect(
    remedyWith(removed, { ...empty, conflict: { configHash: 'other', epoch: 2 } }),
  ).toMatchObject({
    action: 'resolve',
    otherwise: { action: 'recover-roster' },
  });
  // This host reported before its removal that it has no share.
  expect(remedyWith({ ...removed, ...empty, isChecked: true })).toMatchObject({ action: 'none' });
});

describe('the text of a remedy', () => {
  const textOf = (action: string, host: string, more = {}): string =>
    remedyText({ action, hosts: [host], on: [], ...more } as never, 'ca', {
      self: 'attic',
      nameOf: String,
    }).text;

  it('offers to discard a key before it offers to undo a removal, except on the removed host', () => {
    expect(textOf('recover-roster', 'shed')).toMatch(
      /^if the removal was intended.*key retire ca --wipe.*key forget ca.*`sudo bzzz roster recover/,
    );
    expect(textOf('recover-roster', 'attic')).not.toContain('retire');
  });

  it("does not send a lost host's recovery key or backup to this host", () => {
    for (const more of [{}, { unlock: [] }])
      expect(textOf('restore', 'shed', more)).toContain('on a new machine to rebuild shed');
  });

  it("uses sudo for an owner's commands", () => {
    expect(textOf('replace', 'shed', { unlock: [] })).not.toMatch(/`bzzz (?:roster|recovery)/);
  });
});
