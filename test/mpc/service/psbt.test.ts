/** Signing a PSBT on real party services: one request and one approval for all inputs. */
import { schnorr } from '@noble/curves/secp256k1.js';
import { expect, it } from 'vitest';
import { nextList } from '../../../src/access/list.ts';
import { sha256 } from '../../../src/base/bytes.ts';
import { PSBT_HASH } from '../../../src/formats/types.ts';
import type { PsbtResponse } from '../../../src/mpc/api/responses.ts';
import type { PolicyInput } from '../../../src/mpc/policy/policy-program.ts';
import { readSpend } from '../../../src/mpc/policy/psbt-request.ts';
import { checkInputs, type PsbtCall } from '../../../src/mpc/protocols/sign/psbt.ts';
import { signedBy, user } from '../../access/support.ts';
import { type Coin, own, psbtOf, reference } from '../../formats/bitcoin-requests.ts';
import { type ClusterOptions, forever, type TestNode } from './cluster.ts';
import { eventsOf } from './decryption-fixture.ts';
import { converged, entryAt, key } from './key-fixture.ts';
import { listsOf, planGroup, propose, signedFor, start, unverified } from './users-fixture.ts';

const RULE = 'btc-tx:value=1000sat,fee=1000sat,path=m/0/*,path=m';
const TREE = new Uint8Array(32).fill(9);

async function setUp(guard?: { approvals: number }, rules?: object, setup?: ClusterOptions) {
  const hosts = await start(guard, { suite: 'secp256k1-tr', ...rules }, setup);
  const coin = (path: number[], value = 1_000n, tree?: Uint8Array): Coin =>
    own(path, value, tree, entryAt(hosts.a).key);
  const paying = (value: bigint, inputs = [coin([0, 1]), coin([0, 1]), coin([0, 2])]) => {
    const rest = inputs.reduce((sum, one) => sum + one.value, -value);
    return psbtOf(inputs, [{ script: Uint8Array.of(0x51), value }, coin([0, 3], rest)]);
  };
  return { ...hosts, coin, paying };
}

const sign = ({ party }: TestNode, psbt: Uint8Array, call?: Partial<PsbtCall>) =>
  party.signPsbt({ key, psbt, ...call }, forever());

const evidence = (node: TestNode, psbt: Uint8Array, approvers: string[] = []) =>
  signedFor(
    node,
    { action: 'sign', key, messageHash: sha256(psbt), hash: PSBT_HASH },
    { approvers },
  );

/** Returns the inputs with a valid signature. */
function validInputs(psbt: Uint8Array, { signatures }: PsbtResponse): number[] {
  const { spent, sighash } = reference(psbt);
  return signatures.flatMap(({ input, signature }) =>
    schnorr.verify(Uint8Array.fromHex(signature), sighash(input), spent[input]!.script.slice(2))
      ? input
      : [],
  );
}

/** Builds a proposal without checking the key's rules or the user, as a modified host could. */
function plan(node: TestNode, psbt: Uint8Array, call?: ReturnType<typeof evidence>) {
  const { allow: _, ...unruled } = entryAt(node).key;
  const spend = readSpend(unruled, psbt);
  const inputs = checkInputs({ key, psbt, ...call }, spend, unruled, node.party.kinds.sign.context);
  return inputs.map((one) => ({ ...one, evidence: unverified(call?.evidence) }));
}

it('signs inputs at several paths and with script trees, after one approval', async () => {
  const { a, coin, paying } = await setUp({ approvals: 1 }, { allow: [RULE] });
  const psbt = paying(1_000n, [coin([0, 1]), coin([0, 2], 5n, TREE), coin([]), coin([], 5n, TREE)]);
  const { requestedBy, evidence: approved } = evidence(a, psbt, ['ann']);
  const asked: unknown[] = [];
  const signed = await sign(a, psbt, {
    requestedBy,
    evidence: { ...approved, approvals: [] },
    async collectApprovals({ content }) {
      asked.push(content?.parsed().fields.value);
      return approved.approvals;
    },
  });
  expect(asked).toEqual(['1000']);
  expect(validInputs(psbt, signed)).toEqual([0, 1, 2, 3]);
});

it("lets every holder check the rules, the user's request and its approval", async () => {
  const { a, b, paying } = await setUp({ approvals: 1 }, { allow: [RULE] });
  const verdict = (psbt: Uint8Array, call: ReturnType<typeof evidence>) =>
    propose(a, b, planGroup(a, plan(a, psbt, call)[2]!).body);
  const [small, other, large] = [paying(1n), paying(2n), paying(1_001n)];
  expect(await verdict(large, evidence(a, large, ['ann']))).toBe('form');
  expect(await verdict(other, evidence(a, small, ['ann']))).toBe('evidence');
  const messageHash = sha256(reference(small).sighash(2));
  const blind = { action: 'sign', key, messageHash, path: 'm/0/2' } as const;
  expect(await verdict(small, signedFor(a, blind, { approvers: ['ann'] }))).toBe('evidence');
  expect(await verdict(small, evidence(a, small))).toBe('approver');
  expect(await verdict(small, evidence(a, small, ['ann']))).toBe('accepted');
  await expect(sign(a, large, evidence(a, large))).rejects.toThrow('the rule limits it');
  expect(a.party.refusals.counts()).toMatchObject([{ rule: 'form' }]);
});

it("applies a user's rule to all inputs before it signs one, and refuses that user a bare hash", async () => {
  const { a, b, c, first, coin, paying } = await setUp();
  const users = [
    ...first.list.users.filter(({ name }) => name !== 'dev'),
    user('dev', { allow: [[key, RULE]] }),
  ];
  const next = signedBy(nextList([first], { users }), 'root');
  for (const node of [a, b, c]) await listsOf(node).submit(next);
  const requestedBy = 'login dev';
  const mixed = paying(1n, [coin([0, 1]), coin([1, 1])]);
  await expect(sign(a, mixed, { requestedBy })).rejects.toThrow('does not allow path m/1/1');
  const message = reference(paying(1n)).sighash(0);
  await expect(
    a.party.sign({ key, message, path: 'm/0/1', fresh: false, requestedBy }, forever()),
  ).rejects.toThrow('signPsbt');
  expect(eventsOf(a, 'audit.contributed')).toEqual([]);
  expect(validInputs(paying(1n), await sign(a, paying(1n), { requestedBy }))).toEqual([0, 1, 2]);
});

it('counts a transaction once toward a total and the rate limit', async () => {
  const allow = ['btc-tx:total=1000sat/24h,path=m/0/*'];
  const { a, b, coin, paying } = await setUp(undefined, { allow, limits: { perMinute: 5 } });
  const psbt = paying(600n, Array(8).fill(coin([0, 1])));
  for (const node of [a, b]) expect(validInputs(psbt, await sign(node, psbt))).toHaveLength(8);
  await expect(sign(b, paying(401n))).rejects.toThrow('has 0.000004 BTC left');
  // A transaction's ID does not cover the amounts of its inputs, and so its fee.
  const outputs = [{ script: Uint8Array.of(0x51), value: 1n }];
  await sign(a, psbtOf([coin([0, 1], 1n)], outputs));
  await expect(sign(a, psbtOf([coin([0, 1], 401n)], outputs))).rejects.toThrow('left');
});

it('collects the approvals that any one input needs', async () => {
  const allow = [RULE, 'btc-tx:fee=any,approvals=1,path=m/*/*'];
  const { a, b, c, coin, paying } = await setUp({ approvals: 0 });
  await a.party.changeRules({ key, allow }, forever());
  await converged([a, b, c]);
  const asked: number[] = [];
  for (const path of [
    [0, 2],
    [1, 2],
  ]) {
    const psbt = paying(1n, [coin([0, 1]), coin(path)]);
    const { requestedBy, evidence: approved } = evidence(a, psbt, ['ann']);
    const signed = await sign(a, psbt, {
      requestedBy,
      evidence: { ...approved, approvals: [] },
      collectApprovals: async ({ needs }) => approved.approvals.slice(0, asked.push(needs)),
    });
    expect([validInputs(psbt, signed), asked]).toEqual([[0, 1], path[0] ? [1] : []]);
  }
});

it('sends, audits and judges a transaction once for its inputs at one path', async () => {
  const judged: PolicyInput[] = [];
  const judge = () => async (input: PolicyInput) => {
    judged.push(input);
    return { ok: input.path !== 'm/0/9', reason: 'frozen' } as never;
  };
  const { a, b, c, cluster, coin, paying } = await setUp(undefined, {}, { judge });
  await cluster.kill(c);
  const psbt = paying(7n);
  expect(planGroup(a, ...plan(a, psbt)).body.preimages).toEqual([psbt, null, null]);
  expect(validInputs(psbt, await sign(a, psbt))).toEqual([0, 1, 2]);
  expect(judged.map(({ path, what }) => `${path} ${what.fields.value}`).sort()).toEqual([
    'm/0/1 7',
    'm/0/1 7',
    'm/0/2 7',
    'm/0/2 7',
  ]);
  const listings = (node: TestNode) =>
    eventsOf(node, 'audit.contributed').filter((one) => Object(one).what.fields.actions).length;
  expect([listings(a), listings(b)]).toEqual([1, 2]);
  await expect(sign(a, paying(7n, [coin([0, 1]), coin([0, 9])]))).rejects.toThrow('frozen');
});

it('signs more inputs than one session has, and needs enough upgraded holders', async () => {
  const { a, b, c, cluster, coin, paying } = await setUp();
  const psbt = paying(7n, Array(70).fill(coin([0, 1])));
  expect(validInputs(psbt, await sign(a, psbt))).toHaveLength(70);
  cluster.untagged.add(b.peerId);
  expect(validInputs(paying(8n), await sign(a, paying(8n)))).toEqual([0, 1, 2]);
  cluster.untagged.add(c.peerId);
  await expect(sign(a, psbt)).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
});
