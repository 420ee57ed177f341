/** The text output of `key show` and `key ls`. */
import { expect, it } from 'vitest';
import { keysText, keyText, statusText } from '../../src/cli/commands/texts/keys-text.ts';
import type { Names } from '../../src/cli/commands/texts/member-names.ts';
import type { Context } from '../../src/cli/terminal/context.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { KEY, PEER_A, PEER_B } from '../api/fake-node.ts';

const context = { id: (peer: string) => peer } as Context;
const ALL: Names = new Map([
  [PEER_A, { peerId: PEER_A }],
  [PEER_B, { peerId: PEER_B, name: 'shelf' }],
]);

it('a key with too few holders in the cluster is not shown as active, and has a remedy', () => {
  const left = new Map([...ALL, [PEER_B, { peerId: PEER_B, name: 'shelf', isRemoved: true }]]);
  expect(statusText(KEY, left)).toBe('too few holders');
  const redundancy: KeyView['redundancy'] = {
    ...{ state: 'unusable', verified: 1, spare: -1 },
    holders: [{ peerId: PEER_B, share: 'unknown', problem: 'removed' }],
    remedy: { action: 'recover-roster', hosts: [], on: [], text: 'invite shelf' },
  };
  expect(keyText(context, { ...KEY, redundancy }, left, true)).toMatch(
    /^redundancy +1\/2 verified; cannot sign: needs 1 more holder; shelf.*removed.*\nremedy +invite shelf$/m,
  );
  expect([statusText(KEY, ALL), statusText(KEY, new Map())]).toEqual(['active', 'active']);
});

it('a key that only this host has retired is stopped, and can be started again', () => {
  const ending: KeyView = { ...KEY, status: 'retired', waitingFor: [PEER_B] };
  expect(keyText(context, ending, ALL)).toMatch(/^status +stopped\n.*`bzzz key start release`/m);
  expect(keyText(context, { ...KEY, status: 'retired' }, ALL)).toMatch(/^status +retired$/m);
});

it("each rule is followed by what remains of its totals, also a user's", () => {
  const rule = 'eth-tx:total=1ether/24h';
  const total = { rule, limit: 'total=1ether/24h', spent: '1', remaining: '1', text: '0.4 ether' };
  const totals = [total, { ...total, user: 'shop', text: '0.9 ether' }];
  expect(keyText(context, { ...KEY, allow: [rule], totals }, ALL).replaceAll(/ +/g, ' ')).toContain(
    `may sign ${rule}\n remaining 0.4 ether\nmay sign ${rule} (user shop)\n remaining 0.9 ether\n`,
  );
});

it('the list shows rules, guards and CAs after the columns that scripts read', () => {
  const ca: KeyView = { ...KEY, ca: { kind: 'ssh' }, allow: ['ssh-cert:principal=deploy'] };
  const guarded: KeyView = { ...KEY, allow: ['jws:aud=wiki'], guard: { approvals: 2 } };
  const lines = keysText([ca, guarded], ALL, false).trimEnd().split('\n');
  expect(lines.map((line) => line.split(/ {2,}/).slice(4))).toEqual([
    ['PUBLIC KEY', 'RULES'],
    ['cdcdcdcd..', 'is an SSH CA'],
    ['cdcdcdcd..', 'signs only JSON web tokens, only for users (guarded), with 2 approvals'],
  ]);
  expect(keysText([{ ...KEY, name: 'ca' }], ALL, false)).toContain(` ${KEY.publicKey}  signs`);
});

it('the list shows that a rule asks for approvals', () => {
  const allow = ['jws:aud=wiki', 'jws:aud=bank,approvals=2'];
  expect(keysText([{ ...KEY, allow, guard: { approvals: 0 } }], ALL, false)).toContain(
    'with 0 to 2 approvals, depending on the message',
  );
});

it('the list marks a key for named tokens as unconverted, unless it has a guard', () => {
  const named: KeyView = { ...KEY, limits: { ...KEY.limits, namedTokens: true } };
  expect(keysText([named], ALL, false)).toContain('but only after its conversion');
  expect(keysText([{ ...named, guard: { approvals: 0 } }], ALL, false)).not.toContain('conversion');
});

it.each([
  ['persistent', 'bzzz key refresh release'],
  ['delegate', 'bzzz key reshare release'],
] as const)('a key with a %s holder gets new shares with `%s`', (role, command) => {
  const parties = (['persistent', 'persistent', role] as const).map((one) => ({
    ...KEY.parties[0]!,
    role: one,
  }));
  const redundancy: KeyView['redundancy'] = {
    ...{ state: 'unusable', verified: 1, spare: -1, holders: [] },
    protection: { state: 'needs-refresh', unlisted: [], mismatched: [], unsealed: [] },
  };
  expect(keyText(context, { ...KEY, parties, redundancy }, ALL, true)).toContain(command);
});
