/** Tests how rules with totals and approvals apply to a message, and the ledger that counts them. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import type { KeyId, PeerId } from '../../../src/base/brands.ts';
import { ruleApprovals } from '../../../src/mpc/keys/key-labels.ts';
import { FORMAT_LIMITS } from '../../../src/mpc/policy/formats/limits.ts';
import { newRules } from '../../../src/mpc/policy/formats/new-rules.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import type { SigningRequest } from '../../../src/mpc/policy/request.ts';
import { approvalLevels, paymentOf, ruleSetsOf } from '../../../src/mpc/policy/rule-sets.ts';
import { Capacity } from '../../../src/mpc/spending/capacity.ts';
import { Ledger } from '../../../src/mpc/spending/ledger.ts';
import { LEASE_MS, Replica } from '../../../src/mpc/spending/replica.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { memoryKeyValue, testClock, testRandom } from '../../support/world.ts';

const HOUR = 3_600_000;
const COLD = 'Bxzw9Lnn3GZaUC4BrxSniYjq23oeEbpn58PYuNnyk8Kg';
const MINT = 'EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v';
const key = { suite: 'ed25519', guard: { approvals: 0 } } as KeyInfo;

const request = (requestId: string, value: number, fields = {}) =>
  ({
    requestId,
    options: { path: [] },
    parsed: () => ({
      form: 'sol-tx',
      fields: { value, fee: 1, tokenAmount: 0, to: 'x', ...fields },
    }),
  }) as unknown as SigningRequest;

/** Returns a function that pays, and returns `paid` or the limits that refused. */
function wallet(ledger: Ledger, ...ruleSets: string[][]) {
  const sets = ruleSets.map((texts, i) => ({
    rules: parseRules(texts),
    user: i ? 'shop' : undefined,
  }));
  return (id: string, value: number, { approvals = 0, now = 0, fields = {} } = {}) => {
    const payment = paymentOf(sets, key, request(id, value, fields), approvals, 0);
    const plan = payment ? ledger.plan(payment, now) : { entries: [] };
    if ('exceeded' in plan) return plan.exceeded.map(({ total, left }) => `${total.text} ${left}`);
    for (const entry of plan.entries) ledger.merge(entry);
    return 'paid';
  };
}

it('counts every total of every format', () => {
  const totals = Object.entries(FORMAT_LIMITS).flatMap(([form, limits]) =>
    [...limits].filter(([, { measure }]) => measure).map(([name]) => `${form}:${name}=0/1h`),
  );
  const isCounted = (text: string) =>
    ruleSetsOf({ ...key, allow: parseRules([text]) }, undefined, undefined).length > 0;
  expect(totals).toContain('sol-tx:token-total=0/1h');
  expect(totals.filter(isCounted)).toEqual(totals);
  expect(isCounted('sol-tx:value=0')).toBe(false);
});

it.each([
  ['sol-tx: value=1sol, approvals = 2', 2],
  ['future-tx:chain=a:b,approvals=1,approvals=3', 3],
  ['jws:aud=urn:approvals=4', 0],
  ['raw:approvals=many', 0],
  ['raw', 0],
])('reads the approvals of the rule %s as %i', (text, count) => {
  expect(ruleApprovals([text])).toBe(count);
});

it('counts values and fees in a sliding window, and a repeated payment once', () => {
  const pay = wallet(new Ledger(), ['sol-tx:total=10lamports/2h']);
  expect(pay('a', 5)).toBe('paid');
  expect(pay('a', 5)).toBe('paid');
  expect(pay('b', 4, { now: HOUR })).toEqual(['total=10lamports/2h 4']);
  expect(pay('c', 3, { now: HOUR })).toBe('paid');
  expect(pay('d', 0, { now: 2 * HOUR - 1 })).toEqual(['total=10lamports/2h 0']);
  expect(pay('e', 6, { now: 2 * HOUR })).toEqual(['total=10lamports/2h 6']);
  expect(pay('f', 5, { now: 2 * HOUR })).toBe('paid');
});

it('counts a payment that is signed again for a whole new period', () => {
  const pay = wallet(new Ledger(), ['sol-tx:total=10lamports/2h']);
  pay('a', 9);
  pay('a', 9, { now: HOUR });
  expect(pay('b', 9, { now: 2.5 * HOUR })).not.toBe('paid');
});

it('counts the largest amount that was claimed for a transaction', () => {
  const pay = wallet(new Ledger(), ['sol-tx:total=10lamports/2h']);
  const fields = { txid: 't' };
  expect([1, 8, 2].map((value) => pay(`input ${value}`, value, { fields }))).toEqual(
    Array(3).fill('paid'),
  );
  expect(pay('b', 1)).toEqual(['total=10lamports/2h 1']);
});

it('applies every total of a rule, and those of both the key and the user', () => {
  const ofKey = ['sol-tx:total=4lamports/1h,total=6lamports/1d'];
  const pay = wallet(new Ledger(), ofKey, ['sol-tx:total=5lamports/2h']);
  expect(pay('a', 4)).toEqual(['total=4lamports/1h 4']);
  expect(pay('b', 3)).toBe('paid');
  expect(pay('c', 1, { now: HOUR })).toEqual(['total=5lamports/2h 1']);
  expect(pay('d', 2, { now: 2 * HOUR })).toEqual(['total=6lamports/1d 2']);
});

it('counts tokens apart from their fees', () => {
  const pay = wallet(new Ledger(), [`sol-tx:token=${MINT},token-total=1e2/1h,total=2lamports/1h`]);
  const tokens = (id: string, tokenAmount: number) => pay(id, 0, { fields: { tokenAmount } });
  expect(tokens('a', 70)).toBe('paid');
  expect(tokens('b', 31)).toEqual(['token-total=1e2/1h 30']);
  expect(tokens('c', 1)).toBe('paid');
  expect(tokens('d', 1)).toEqual(['total=2lamports/1h 0']);
});

it('gives each rule its own total, which an approved payment and a sweep leave alone', () => {
  const rules = [
    'sol-tx:value=5lamports,total=6lamports/1h',
    'sol-tx:approvals=2,total=20lamports/1h',
    `sol-tx:to=${COLD}`,
  ];
  const pay = wallet(new Ledger(), rules);
  const levels = (value: number, guard = key.guard!) =>
    approvalLevels([{ rules: parseRules(rules) }], { ...key, guard }, request('', value), 0);
  expect([levels(5), levels(6), levels(5, { approvals: 1 })]).toEqual([[0, 2], [2], [1, 2]]);
  expect(pay('sweep', 1_000, { fields: { to: COLD } })).toBe('paid');
  expect(pay('unapproved', 6, { approvals: 1 })).toEqual([]);
  expect(pay('approved', 5, { approvals: 2 })).toBe('paid');
  expect(pay('small', 5)).toBe('paid');
  expect(pay('next', 0)).toEqual(['total=6lamports/1h 0']);
  expect(pay('large', 14, { approvals: 2 })).toEqual(['total=20lamports/1h 14']);
});

it("keeps the count when a total's amount or the order of the limits changes", () => {
  const ledger = new Ledger();
  wallet(ledger, ['sol-tx:fee=1sol,value=1sol,total=10lamports/1h'])('a', 9);
  const pay = wallet(ledger, ['sol-tx:total=12lamports/60m,value=1sol,fee=1sol']);
  expect(pay('b', 2)).toEqual(['total=12lamports/60m 2']);
});

it('serves its log in pages, without replaced and expired entries', () => {
  const ledger = new Ledger();
  for (let i = 0; i < 6; i++) ledger.merge({ account: 'a', id: `${i}`, amount: 1n, until: 6 - i });
  ledger.merge({ account: 'a', id: '1', amount: 5n, until: 1 });
  expect(ledger.spent('a', 2)).toBe(8n);
  const first = ledger.since(0, 3);
  const second = ledger.since(first.position, 9);
  expect([first.isEnd, second.isEnd]).toEqual([false, true]);
  expect([...first.entries, ...second.entries].map(({ id }) => id)).toEqual(['0', '2', '3', '1']);
});

it.each([
  'sol-tx:total=1sol',
  'sol-tx:total=1/24h',
  'sol-tx:total=1sol/30s',
  'sol-tx:total=1sol/367d',
  'sol-tx:token-total=-1/1h',
  'raw:total=1sol/1h',
  'raw:approvals=0',
  'raw:approvals=17',
])('refuses the rule %s', (rule) => {
  expect(() => parseRules([rule])).toThrow(/^(invalid|unknown) limit/);
});

it('accepts a total in place of the limits on one payment, but not one for several tokens', () => {
  const check = (rule: string) => () => newRules([`eth-tx:chain=1,${rule}`], 'ecdsa-secp256k1');
  const tokens = 'fee=any,call=0xa9059cbb,token-to=any,token-total=1e6/24h';
  expect(check('total=1ether/24h')).not.toThrow();
  expect(check('total=any')).toThrow('whole balance on fees');
  expect(check(`${tokens},to=0x${'ab'.repeat(20)}`)).not.toThrow();
  expect(check(tokens)).toThrow('every token');
});

it("refuses payments when a key's memory is full, until the rule that filled it is gone", () => {
  const capacity = new Capacity(6, () => replica.shrink());
  let periods = new Map([['old', HOUR]]);
  const env = { clock: testClock(), random: testRandom('ledger') };
  const replica = new Replica(env, undefined, () => periods, capacity.quotaOf('junk', 'attic'));
  const add = (account: string, id: string) =>
    replica.add([{ account, id, amount: 1n, until: Number.POSITIVE_INFINITY }]);
  expect([add('old', 'a'), add('old', 'b')]).toEqual([true, true]);
  expect(() => add('old', 'c')).toThrow('cannot count more payments');
  expect(capacity.largest()).toEqual({ junk: 2 });
  expect(capacity.quotaOf('wallet', 'attic').check).not.toThrow();
  periods = new Map([['new', HOUR]]);
  expect([add('new', 'c'), replica.ledger.spent('old', 0)]).toEqual([true, 0n]);
});

it('S8: confirms a write only under the current lock, and once it is on disk', async () => {
  const [clock, kv, onDisk] = [testClock(), memoryKeyValue(), Promise.withResolvers<void>()];
  const batch = vi.spyOn(kv, 'batch').mockReturnValue(onDisk.promise);
  const periods = new Map([['a', HOUR]]);
  const quota = new Capacity(100, () => {}).quotaOf('wallet', 'attic');
  const replica = new Replica({ clock, random: testRandom('lock') }, kv, () => periods, quota);
  const [attic, cellar] = ['attic' as PeerId, 'cellar' as PeerId];
  const ledger = { keyId: 'k' as KeyId, kind: 'totals' } as const;
  const lock = async (peer: PeerId) =>
    (await replica.read(peer, { ...ledger, cursor: replica.end, lock: true })).token;
  const expired = await lock(attic);
  clock.advance(LEASE_MS);
  const current = await lock(cellar);
  const late = await replica.write(attic, { ...ledger, entries: [], token: expired });
  expect(late).toEqual({ wasLocked: false });
  const write = replica.write(cellar, {
    ...ledger,
    entries: [['a', 'x', '1', HOUR]],
    token: current,
  });
  expect(await Promise.race([write, setImmediate('waiting')])).toBe('waiting');
  expect(batch).toHaveBeenCalledWith(expect.anything(), { sync: true });
  onDisk.resolve();
  expect(await write).toEqual({ wasLocked: true });
});
