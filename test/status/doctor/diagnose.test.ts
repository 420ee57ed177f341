import { describe, expect, it } from 'vitest';
import { warning } from '../../../src/base/warning.ts';
import { isNote, WARNING_IDS, type WarningId } from '../../../src/base/warning-ids.ts';
import type { Facts, Reach } from '../../../src/net/diagnostics/types.ts';
import { badSettings, diagnose, RULES } from '../../../src/status/doctor/diagnose.ts';
import { member, running, stopped } from './facts.ts';

const at = (reach: Reach, address = '10.0.0.2:4750') => ({ address, reach });
const away = (host: number, reach: Reach) =>
  member(host, { isConnected: false, there: at(reach), back: null, rttMs: null, aheadMs: null });
const error = (code: 'WRONG_PASSPHRASE' | 'LOOSE_PERMISSIONS' | 'STORE_CORRUPT') => ({
  obstacle: { code, message: 'a reason', try: 'a remedy' },
});
const taken = { address: '/ip4/0.0.0.0/tcp/4750', isMissing: false, takenBy: 'nginx (pid 7)' };
const gone = { address: '/ip4/10.9.0.1/tcp/4750', isMissing: true };
const dumb = [{ name: 'wg0', isUp: true, hasMulticast: false, addresses: ['10.0.0.1'] }];
const listed = (reach: Reach) => ({
  entrances: [{ ...at(reach, 'boot:4750'), from: 'settings' as const }],
});
const late = { standing: 'stranger', members: [], isVoter: false } as const;
const refusal = { code: 'INVITATION_EXPIRED', message: 'expired' } as const;
const warned = (...ids: WarningId[]) => ({
  warnings: ids.map((id) => warning(id, 'a problem: one; two', 'a remedy: three; four')),
});

/** Each case is a set of facts, followed by the ids of all expected findings. */
const CASES: readonly (readonly [Facts, ...string[]])[] = [
  [stopped({ is: 'closed', group: 'bzzz' }), 'no-access'],
  [stopped({ other: '/data/control.sock' }), 'other-socket'],
  [stopped({}, { disk: { freeBytes: 1e9, isReadOnly: true } }), 'read-only'],
  [stopped({ is: 'stale' }, { disk: { freeBytes: 1e6, isReadOnly: false } }), 'disk-full'],
  [stopped(error('WRONG_PASSPHRASE')), 'passphrase'],
  [stopped(error('LOOSE_PERMISSIONS')), 'permissions'],
  [stopped({}, { listen: [gone] }), 'no-address-to-listen'],
  [stopped({}, { listen: [taken] }), 'port-taken'],
  [stopped(error('STORE_CORRUPT')), 'start-failed'],
  [stopped({ is: 'stale' }), 'daemon-killed'],
  [stopped(), 'daemon-down'],
  [
    stopped({ hasNode: false }, { missingNode: { text: 'a reason', remedy: 'a remedy' } }),
    'host-data-missing',
  ],
  [stopped({ hasNode: false, removed: '/data' }, { listen: [taken] }), 'socket-removed'],
  [stopped({ is: 'mute', descriptors: 'out of file descriptors' }), 'open-files'],
  [stopped({ is: 'mute' }), 'daemon-silent'],
  [stopped({ is: 'old' }), 'daemon-old'],
  [stopped({ hasNode: false }), 'no-cluster'],
  [
    running({ duplicateIdentities: ['peer2'], members: [away(2, 'refused'), member(3)] }),
    'identity-copied',
  ],
  [running(warned('old-release')), 'old-release'],
  [running(warned('cluster-mismatch')), 'cluster-mismatch'],
  [running({ standing: 'removed' }), 'removed'],
  [running({ ...late, refusal }), 'invitation'],
  [running({ members: [2, 3].map((i) => member(i, { aheadMs: 60_000 })) }), 'clock'],
  [running({ members: [away(2, 'silent'), away(3, 'silent')] }, { interfaces: [] }), 'no-network'],
  [running(late, listed('no-name')), 'bootstrap-name'],
  [running(late, listed('no-route')), 'other-network'],
  [running(late, listed('refused')), 'bootstrap-silent'],
  [running(late, { mdns: { isEnabled: true, failure: 'EADDRINUSE' } }), 'mdns-port'],
  [running(late, { interfaces: dumb }), 'no-multicast'],
  [running({ members: [member(2), away(3, 'narrow')] }), 'small-packets'],
  [running({ members: [away(2, 'silent'), away(3, 'silent')] }), 'cut-off'],
  [running({ members: [away(2, 'refused'), away(3, 'silent')] }), 'no-majority'],
  [running(late), 'not-admitted'],
  [running({ members: [2, 3].map((i) => member(i, { back: at('silent') })) }), 'closed-port'],
  [running({ members: [member(2), away(3, 'refused')] }), 'member-away'],
  [running({ members: [member(2, { isDetour: true, there: at('silent') })] }), 'detour'],
  [running({ members: [member(2), member(3, { there: at('silent') })] }), 'one-way'],
  [
    running({
      members: [member(2), { ...away(3, 'refused'), isVoter: false }],
      steps: [{ hosts: ['n1'], text: 'invite', command: 'bzzz invite' }],
      absent: ['peer3'],
    }),
    'steps-remain',
  ],
  [running({ members: [member(2), member(3, { aheadMs: -60_000 })] }), 'clock-elsewhere'],
  [running({ members: [member(2), member(3, { givenName: 'n1' })] }), 'equal-names'],
  [running({ lostFiles: { count: 12, names: ['a', 'b'] } }), 'files-lost'],
  [running({ members: [member(2), member(3, { version: '1' })] }), 'versions'],
];

describe('a diagnosis', () => {
  it('has no findings on a healthy host', () => {
    expect(diagnose(running())).toEqual([]);
  });

  it('does not report lost packets between daemons on one machine', () => {
    for (const address of ['127.0.0.1:4751', '[::1]:4751', '10.0.0.1:4751']) {
      const near = member(2, { there: at('narrow', address), back: at('narrow', address) });
      expect(diagnose(running({ members: [near, member(3)] }))).toEqual([]);
    }
  });

  it('does not blame the network of a host that is connected through loopback', () => {
    const host = { interfaces: [], mdns: { isEnabled: false } };
    const facts = running({ members: [member(2), away(3, 'silent')] }, host);
    expect(diagnose(facts).map(({ id }) => id)).toEqual(['member-away']);
  });

  it('advises a new start before the remedy for an earlier failure', () => {
    const lastFailure = { ...error('STORE_CORRUPT').obstacle, at: '2026-01-01T00:00:00Z' };
    expect(diagnose(stopped({ lastFailure }))).toMatchObject([
      {
        text: expect.stringContaining(lastFailure.at),
        remedy: expect.stringMatching(/still fails, a remedy$/),
      },
    ]);
  });

  it('gives each offline voter its own remedy, with its real port', () => {
    const members = [away(2, 'mute'), { ...away(3, 'silent'), there: at('silent', 'n3:9000') }];
    expect(diagnose(running({ members }))[0]?.remedy).toMatch(
      /n2: check the load.*n3: .*9000\/tcp/,
    );
  });

  it('does not blame the firewall of a host that accepts connections but is slow', () => {
    const members = [member(2), member(3, { there: at('mute') })];
    expect(diagnose(running({ members }))[0]?.remedy).toMatch(/^check the load/);
  });

  it('suggests another port only if one is free', () => {
    const remedyOf = (one: object) => diagnose(stopped({}, { listen: [{ ...taken, ...one }] }))[0];
    expect(remedyOf({ freePort: 4_753 })?.remedy).toContain('/tcp/4753');
    expect(remedyOf({})?.remedy).not.toContain('BZZZ_LISTEN');
  });

  it.each(CASES.map(([facts, ...ids]) => ({ facts, ids })))('reports $ids', ({ facts, ids }) => {
    const found = diagnose(facts);
    expect(found.map(({ id }) => id)).toEqual(ids);
    for (const { text, remedy } of found) {
      expect(text.length).toBeGreaterThan(5);
      expect(remedy.length).toBeGreaterThan(5);
    }
  });

  it('has a case for every rule', () => {
    const cases = CASES.map(([, id]) => id);
    expect(cases.sort()).toEqual(RULES.map(({ id }) => id).sort());
  });

  it('does not blame either clock when there is no majority', () => {
    const [found] = diagnose(running({ members: [member(2, { aheadMs: 60_000 })] }));
    expect(found?.id).toBe('clock');
    expect(found?.text).toContain('no majority');
  });

  it('ignores an unreachable bootstrap peer while it is not needed', () => {
    expect(diagnose(running({}, listed('silent')))).toEqual([]);
  });

  it("reports the node's warnings unchanged, unless they are notes or a rule replaces them", () => {
    for (const { severity, ...one } of warned(...WARNING_IDS).warnings) {
      // The rule for `open-files` passes the warning on if the daemon can respond.
      const hasRule = RULES.some(({ id, find }) => id === one.id && find);
      const isOmitted = isNote(one.id) || (hasRule && one.id !== 'open-files');
      expect(diagnose(running(warned(one.id)))).toEqual(
        isOmitted ? [] : [{ ...one, level: severity }],
      );
    }
  });

  it('names the inviter of a joining host, also if a network fault is the cause', () => {
    const joinWait = { text: 'waiting for its inviter attic', remedy: 'start attic' };
    const facts = running({ ...late, joinWait });
    const text = expect.stringContaining(joinWait.text);
    expect(diagnose(facts)).toMatchObject([{ id: 'not-admitted', text, remedy: 'start attic' }]);
    const host = { ...facts.host, interfaces: [], entrances: [] };
    expect(diagnose({ ...facts, host })).toMatchObject([{ id: 'no-network', text }]);
  });

  it('reports a host that waits for approval once', () => {
    const facts = running({ ...late, needsApproval: true, ...warned('awaiting-approval') });
    expect(diagnose(facts)).toMatchObject([{ id: 'not-admitted' }]);
  });

  it('omits an ignored finding together with its symptoms', () => {
    const facts = running({ members: [member(2, { isDetour: true, there: at('silent') })] });
    expect(diagnose(facts, ['detour'])).toEqual([]);
  });

  it('reports an unrelated outage beside a host that is too old', () => {
    const old = { ...away(2, 'refused'), isTooOld: true } as const;
    const members = [old, away(3, 'refused'), member(4), member(5)];
    expect(diagnose(running({ ...warned('old-release'), members }))).toMatchObject([
      { id: 'old-release' },
      { id: 'member-away', text: expect.stringContaining('n3 is offline') },
    ]);
  });

  it('reports a settings error with its hint', () => {
    const [found] = badSettings({ code: 'BAD_CONFIG', message: 'node.listn', try: 'correct it' });
    expect(found).toEqual({
      id: 'settings',
      level: 'error',
      text: 'node.listn',
      remedy: 'correct it',
    });
  });
});
