/**
 * Tests the diagnostic rules: root causes are reported in order of importance, and their
 * consequences are suppressed.
 */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { CA_PROBLEMS } from '../../../src/ca/health.ts';
import type { Facts, Reach, Risk } from '../../../src/net/diagnostics/types.ts';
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
const atRisk = (id: Risk['id']): readonly [Facts, string] => [
  running({ risks: [{ id, text: 'a risk', remedy: 'a remedy' }] }),
  id,
];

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
  [stopped({ is: 'mute' }), 'daemon-silent'],
  [stopped({ is: 'old' }), 'daemon-old'],
  [stopped({ hasNode: false }), 'no-cluster'],
  [running({ disk: 'it hangs' }), 'disk'],
  [
    running({
      electionStop:
        'leader election on this host stopped after an error (EACCES); restart the daemon',
    }),
    'election-stopped',
  ],
  [
    running({ duplicateIdentities: ['peer2'], members: [away(2, 'refused'), member(3)] }),
    'identity-copied',
  ],
  [running({ versionRefusals: ['n2 runs bzzz 0.2.0'] }), 'old-release'],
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
  [running({ members: [member(2, { isDetour: true, there: at('silent') })] }), 'detour', 'voters'],
  [running({ members: [member(2), member(3, { there: at('silent') })] }), 'one-way'],
  atRisk('key-cannot-sign'),
  [
    running({
      members: [member(2), { ...away(3, 'refused'), isVoter: false }],
      steps: [{ hosts: ['n1'], text: 'invite', command: 'bzzz invite' }],
      absent: ['peer3'],
    }),
    'steps-remain',
  ],
  ...(['key-share', 'key-no-spare', 'key-retained', 'restored'] as const).map(atRisk),
  ...(['access-fork', 'access-missing', 'access-suspended'] as const).map(atRisk),
  [running({ slowDisk: 'it is slow' }), 'slow-disk'],
  [running({ members: [member(2), member(3, { aheadMs: -60_000 })] }), 'clock-elsewhere'],
  [running({ members: [member(2), member(3, { givenName: 'n1' })] }), 'equal-names'],
  [running({ members: [member(2), member(3, { version: '1' })] }), 'versions'],
  [running({ members: [member(2)] }), 'voters'],
  ...(['key-needs-all', 'no-backup', 'backup', 'key-backups'] as const).map(atRisk),
  ...(['recovery-mismatch', 'key-unprotected'] as const).map(atRisk),
  ...(['snapshot-failed', 'no-snapshot', 'snapshot-old'] as const).map(atRisk),
  atRisk('files-unreadable'),
  ...CA_PROBLEMS.map((kind) => atRisk(`ca-${kind}`)),
  [running({ warnings: ['settings differ; see `bzzz config diff`'] }), 'status'],
];

describe('a diagnosis', () => {
  it('has no findings on a healthy host, and warns about a single voter', () => {
    expect(diagnose(running())).toEqual([]);
    expect(diagnose(running({ members: [] })).map(({ id }) => id)).toEqual(['voters']);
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
    expect(cases).toEqual(RULES.slice(1).map(({ id }) => id));
  });

  it('refers only to existing rules in `explains`', () => {
    const ids = RULES.map(({ id }) => id);
    expect(
      RULES.flatMap(({ explains = [] }) => explains.filter((id) => !ids.includes(id))),
    ).toEqual([]);
  });

  it('does not blame either clock when there is no majority', () => {
    const [found] = diagnose(running({ members: [member(2, { aheadMs: 60_000 })] }));
    expect(found?.id).toBe('clock');
    expect(found?.text).toContain('no majority');
  });

  it('ignores an unreachable bootstrap peer while it is not needed', () => {
    expect(diagnose(running({}, listed('silent')))).toEqual([]);
  });

  it('splits a status warning into problem and remedy at its last separator', () => {
    const warnings = [
      'x differs between hosts (1 on a; 2 on b); run `bzzz config diff` for details',
      'the audit log was full and dropped 2 entries: `bzzz audit archive`',
      'the record store is 80% full',
    ];
    expect(diagnose(running({ warnings })).map(({ text, remedy }) => [text, remedy])).toEqual([
      ['x differs between hosts (1 on a; 2 on b)', 'run `bzzz config diff` for details'],
      ['the audit log was full and dropped 2 entries', '`bzzz audit archive`'],
      ['the record store is 80% full', expect.stringContaining('run `bzzz status`')],
    ]);
  });

  it('reports an unrelated outage beside a host that is too old', () => {
    const old = { ...away(2, 'refused'), isTooOld: true } as const;
    const members = [old, away(3, 'refused'), member(4), member(5)];
    expect(diagnose(running({ versionRefusals: ['n2 runs bzzz 0.2.0'], members }))).toMatchObject([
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

describe('docs/reference/doctor-findings.md', () => {
  it('lists all findings in order, under their levels', () => {
    const page = readFileSync(
      join(resolve(import.meta.dirname, '../../..'), 'docs/reference/doctor-findings.md'),
      'utf8',
    );
    const idsUnder = (heading: string) => {
      const section = page.split('\n#').find((one) => one.startsWith(`## ${heading}\n`)) ?? '';
      return [...section.matchAll(/^\| `([a-z-]+)` \|/gm)].map(([, id]) => id);
    };
    const idsOf = (level: string) => RULES.filter((one) => one.level === level).map(({ id }) => id);
    expect(idsUnder('Errors')).toEqual(idsOf('error'));
    expect(idsUnder('Warnings')).toEqual(idsOf('warning'));
  });
});
