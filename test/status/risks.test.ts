/** Tests the risks that `status`, `doctor` and the web UI report, and when they clear. */

import { describe, expect, it } from 'vitest';
import type { KeySummary } from '../../src/mpc/service/key-summaries.ts';
import { memoizedAvailability } from '../../src/node/key-availability.ts';
import type { RiskFacts, RiskHost } from '../../src/status/risk-facts.ts';
import { risksOf } from '../../src/status/risks.ts';
import { assessedKey, link, QUIET_FACTS } from '../support/key-facts.ts';

const NAMES = ['attic', 'cellar', 'shed'];

interface Situation extends Partial<Omit<RiskFacts, 'hosts' | 'keys'>> {
  /** Overrides for three healthy voters. This host is `attic`. */
  readonly hosts?: Readonly<Record<string, Partial<RiskHost>>>;
  readonly notReady?: readonly string[];
  readonly keys?: readonly KeySummary[];
}

const key = (
  name: string,
  threshold = 2,
  holders = NAMES,
  status: KeySummary['status'] = 'active',
): KeySummary => ({
  key: {
    name,
    keyId: name,
    suite: 'ed25519',
    threshold,
    parties: holders.map((peerId) => ({ peerId, role: 'persistent' as const })),
  },
  status,
});

function risks({ hosts: changes = {}, notReady = [], keys = [], ...rest }: Situation) {
  const hosts = NAMES.map(
    (name): RiskHost => ({
      peerId: name,
      name,
      isSelf: name === 'attic',
      isVoter: true,
      isDown: false,
      restored: undefined,
      isTooOld: false,
      hasOlderDisk: false,
      ...changes[name],
    }),
  );
  const up = hosts.filter(({ isDown }) => !isDown).map(({ name }) => name);
  const present = new Map(
    up.map((name) => [name, notReady.includes(name) ? 'not ready' : 'signs'] as const),
  );
  return risksOf({
    hosts,
    keys: memoizedAvailability()(keys, 'attic', present).keys,
    ...QUIET_FACTS,
    ...rest,
  });
}

const lines = (situation: Situation): readonly string[] =>
  risks(situation).map(({ id, text, remedy }) => `${id} | ${text} | ${remedy}`);
const ids = (situation: Situation): readonly string[] => risks(situation).map(({ id }) => id);
const down = { isDown: true };

it('a healthy cluster has no risks, with keys or without', () => {
  expect(risks({})).toEqual([]);
  expect(risks({ keys: [key('ca')] })).toEqual([]);
});

describe('holders', () => {
  it('names a host that is down, and the keys that have no spare without it', () => {
    const keys = ['a', 'b', 'c', 'd', 'e'].map((name) => key(name));
    expect(lines({ hosts: { shed: down }, keys })).toEqual([
      expect.stringMatching(/^member-away \| shed is offline or unreachable/),
      'key-no-spare | 5 keys (a, b, c and 2 more) have no spare holder | bring shed back online',
    ]);
  });

  it('says "decrypt" for a decryption key', () => {
    const pair = key('pair', 2, ['attic', 'shed']);
    const files: KeySummary = { ...pair, key: { ...pair.key, name: 'files', suite: 'x25519' } };
    const last = (...keys: KeySummary[]) => lines({ hosts: { shed: down }, keys }).at(-1);
    expect(last(files)).toContain('key files cannot decrypt |');
    expect(last(files, pair)).toContain('2 keys (files, pair) cannot sign or decrypt |');
  });

  it('distinguishes keys that cannot sign from keys without a spare holder', () => {
    const keys = [key('ca'), key('pair', 2, ['attic', 'shed'])];
    expect(lines({ hosts: { shed: down }, keys }).slice(1)).toEqual([
      'key-cannot-sign | key pair cannot sign | bring shed back online',
      'key-no-spare | key ca has no spare holder | bring shed back online',
    ]);
    expect(lines({ hosts: { shed: down, cellar: down }, keys })).toEqual([
      expect.stringContaining('cellar, shed are offline or unreachable'),
      expect.stringContaining('2 keys (ca, pair) cannot sign | bring cellar, shed back online'),
    ]);
  });

  it.each<[string, Situation, RegExp]>([
    ['is not ready', { keys: [key('ca')], notReady: ['shed'] }, /`bzzz doctor` on shed/],
    [
      'stopped the key',
      { keys: [assessedKey('ca', { shed: { isStopped: true } })] },
      /key start ca` on shed/,
    ],
    [
      'was removed',
      { keys: [assessedKey('ca', { shed: { isFormer: true }, gone: { removedAt: 3 } })] },
      /roster replace gone NEW/,
    ],
  ])('does not count a holder that %s as a spare', (_, situation, remedy) => {
    expect(risks(situation)).toMatchObject([
      { id: 'key-no-spare', text: expect.any(String), remedy: expect.stringMatching(remedy) },
    ]);
  });

  it('asks to complete a pending roster rollback before anything else', () => {
    const away = { ...down, isVoter: false };
    const hosts = { attic: { isVoter: false }, cellar: away, shed: away };
    expect(lines({ hosts, keys: [key('ca')] })).toEqual([
      expect.stringMatching(/^member-away .* complete the pending `bzzz roster recover`/),
      expect.stringMatching(/^key-cannot-sign .* complete the pending `bzzz roster recover`/),
    ]);
  });

  it('leaves out keys that are stopped or being generated', () => {
    const keys = [key('stopped', 2, NAMES, 'stopped'), key('new', 2, NAMES, 'pending')];
    expect(risks({ keys })).toEqual([]);
  });

  it('reports the damaged shares of 1,000 keys on another host in two lines', () => {
    const keys = Array.from({ length: 1_000 }, (_, i) =>
      assessedKey(`k${i}`, { shed: { share: 'damaged' } }),
    );
    const remedy = 'run `bzzz key repair k0 shed`, and likewise for the other keys';
    expect(lines({ keys })).toEqual([
      `key-share | the shares of 1000 keys (k0, k1, k2 and 997 more) on shed are damaged | ${remedy}`,
      `key-no-spare | 1000 keys (k0, k1, k2 and 997 more) have no spare holder | ${remedy}`,
    ]);
  });

  it('names the holder that delays the erasure of old shares, after a grace period', () => {
    const keys = [
      assessedKey('ca', { attic: { retained: [link(1)] }, shed: { share: 'unknown' } }),
    ];
    expect(ids({ keys })).toEqual([]);
    expect(ids({ keys, wallMs: 60_000, isStarting: true })).toEqual([]);
    expect(lines({ keys, wallMs: 60_000 })).toEqual([
      expect.stringMatching(/^key-retained .* key ca .* confirmed by shed/),
    ]);
  });

  it('lets the operator accept a key that needs all holders, but still reports an outage', () => {
    const keys = [key('all', 3)];
    expect(lines({ keys, ignored: ['no-backup'] })).toEqual([
      expect.stringMatching(/key reshare all .*node.ignore_warnings to no-backup,key-needs-all$/),
    ]);
    const ignored = ['key-needs-all'];
    expect(ids({ keys, ignored })).toEqual([]);
    expect(ids({ keys, ignored, hosts: { shed: down } })).toEqual([
      'member-away',
      'key-cannot-sign',
    ]);
  });
});

it('recommends recovery keys and a snapshot for shares without a backup', () => {
  const notInSnapshot = ['ca', 'release'];
  expect(lines({ notInSnapshot })).toEqual([
    expect.stringMatching(
      /^no-backup .* 2 keys and has no backup .*recovery keygen.*snapshot save/,
    ),
  ]);
  expect(ids({ notInSnapshot, ignored: ['no-backup'] })).toEqual([]);
});

describe('a restored voter', () => {
  const remedies = (hosts: NonNullable<Situation['hosts']>): readonly string[] =>
    risks({ hosts }).map(({ remedy }) => remedy);

  it('causes one warning that lists the remaining steps', () => {
    expect(remedies({ shed: { restored: 'voter', hasOlderDisk: true } })).toEqual([
      'run `bzzz roster demote shed` on two hosts, then restart the daemon on shed',
    ]);
    const restart = ['restart the daemon on shed'];
    expect(remedies({ shed: { restored: 'voter', isVoter: false } })).toEqual(restart);
    // The leader may promote it again before the restart.
    expect(remedies({ shed: { restored: 'demoted' } })).toEqual(restart);
    expect(remedies({ attic: { restored: 'demoted' } })).toEqual([
      'restart the daemon on this host',
    ]);
  });

  it('needs a recovery when the other voters are not a majority', () => {
    const restored = { restored: 'voter' } as const;
    const recover = expect.stringMatching(/`bzzz roster recover .* then restart/);
    expect(remedies({ cellar: restored, shed: restored })).toEqual([recover, recover]);
    expect(remedies({ cellar: { isVoter: false }, shed: restored })).toEqual([recover]);
  });

  it('is not advised to be demoted if it is a copy that runs beside its original', () => {
    const hosts = {
      attic: { isCopied: true },
      shed: { isCopied: true, restored: 'voter' },
    } as const;
    expect(risks({ hosts })).toMatchObject([
      {
        id: 'identity-copied',
        text: expect.stringContaining('another machine is using the identity of this host, shed'),
        remedy: expect.stringContaining('shut down the copy'),
      },
    ]);
  });

  it('needs no restart if only its data directory was rolled back', () => {
    expect(remedies({ shed: { hasOlderDisk: true } })).toEqual([
      'run `bzzz roster demote shed` on two hosts',
    ]);
  });
});
