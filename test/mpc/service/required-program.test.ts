/** Keys that require a policy program, the counts of refusals, and holders of the previous release. */
import { hexToBytes, parseEther, serializeTransaction } from 'viem';
import { expect, it, onTestFinished } from 'vitest';
import type { PolicyHook } from '../../../src/mpc/policy/policy-program.ts';
import { type ClusterOptions, forever, type TestNode, until } from './cluster.ts';
import { ask, decrypt, encrypt, inputOf, refusedBy, SECRET } from './decryption-fixture.ts';
import { converged, entryAt, idsOf, KeyFixture, key, sign } from './key-fixture.ts';

const REQUIRED = { limits: { policyProgram: true } };
const allow: PolicyHook = async () => ({ ok: true });

async function start(rules: object, programs: Readonly<Record<string, PolicyHook>> = {}) {
  const patchDeps: ClusterOptions['patchDeps'] = (name, deps) =>
    programs[name] ? { ...deps, policyProgram: programs[name] } : deps;
  const { cluster, nodes } = await KeyFixture.start(4, rules, { patchDeps });
  onTestFinished(() => cluster.stop());
  const [a, b, c, d] = nodes;
  return { cluster, a, b, c, d };
}

const countsOf = ({ party }: TestNode): readonly string[] =>
  party.refusals.counts().map(({ key, rule, role, count }) => `${key} ${rule} ${role} ${count}`);

it('gets no signature from a holder without a program, and counts each refusal once', async () => {
  const { a, b, c } = await start(REQUIRED, { node0: allow });
  await expect(sign(b, 'one')).rejects.toEqual(refusedBy('no-program'));
  await expect(sign(a, 'two')).rejects.toEqual(refusedBy('no-program'));
  await until('both holders have refused', () => countsOf(c).length + countsOf(b).length === 3);
  expect([a, b, c].map(countsOf)).toEqual([
    ['release no-program requester 1'],
    ['release no-program requester 1', 'release no-program holder 1'],
    ['release no-program holder 1'],
  ]);
  await a.party.changeRules({ key, limits: { policyProgram: false } }, forever());
  await converged([a, b, c]);
  await sign(b, 'three');
});

it('needs a program only on a threshold of holders, and none on another requester', async () => {
  const { a, b, c, d } = await start({}, { node0: allow, node1: allow });
  await a.party.changeRules({ key, ...REQUIRED, requesters: idsOf([c, d]) }, forever());
  await converged([a, b, c, d]);
  await expect(sign(c, 'one')).rejects.toEqual(refusedBy('no-program'));
  expect([...(await sign(d, 'two')).signers].sort()).toEqual(idsOf([a, b]).sort());
});

it('gets no partial decryption from a holder without a program', async () => {
  const { a, b, c } = await start({ suite: 'tdh2', ...REQUIRED }, { node0: allow, node1: allow });
  const ciphertext = encrypt(a);
  await expect(decrypt(c, ciphertext)).rejects.toEqual(refusedBy('no-program'));
  await expect(ask(b, c, inputOf(ciphertext))).rejects.toEqual(refusedBy('no-program'));
  expect(countsOf(c)).toEqual(['release no-program requester 1', 'release no-program holder 1']);
  expect(await decrypt(a, ciphertext)).toBe(SECRET);
});

it('counts every refused request of a shared session on its holders', async () => {
  const deny: PolicyHook = async () => ({ ok: false, reason: 'no' });
  const { a, b, c } = await start({}, { node1: deny, node2: deny });
  const results = await Promise.allSettled(['1', '2', '3', '4'].map((text) => sign(a, text)));
  expect(results.filter(({ status }) => status === 'rejected')).toHaveLength(4);
  expect([a, b, c].flatMap(countsOf)).toEqual([
    'release program requester 4',
    'release program holder 4',
    'release program holder 4',
  ]);
});

it('gives no spending rule or requirement to a host of the previous release', async () => {
  const { cluster, a, b, c, d } = await start({});
  const rules = { allow: ['sol-tx:value=1sol,fee=0.001sol'] };
  const tooOld = { code: 'NOT_SUPPORTED', message: expect.stringContaining('a newer version') };
  const create = (fields: object) =>
    a.party.createKey(
      { name: 'new', suite: 'ed25519', threshold: 2, participants: idsOf([a, b, d]), ...fields },
      forever(),
    );
  cluster.untagged.add(d.peerId);
  for (const fields of [rules, REQUIRED])
    await expect(create(fields)).rejects.toMatchObject(tooOld);
  await expect(a.party.changeRules({ key, ...REQUIRED }, forever())).rejects.toMatchObject(tooOld);
  await a.party.changeRules({ key, ...rules }, forever());
  await converged([a, b, c]);
  const moved = a.party.changeKey({ key, threshold: 2, participants: idsOf([a, b, d]) }, forever());
  await expect(moved).rejects.toMatchObject(tooOld);

  // A holder that this host has not heard of blocks only new rules.
  cluster.untagged.add(c.peerId);
  const other = a.party.changeRules({ key, allow: ['sol-tx:value=2sol,fee=0.001sol'] }, forever());
  await expect(other).rejects.toMatchObject(tooOld);
  await a.party.changeRules({ key, limits: { perMinute: 9 } }, forever());
  expect(entryAt(a).key.limits).toEqual({ perMinute: 9 });
});

it('counts a payment above a total under that rule', async () => {
  const { a } = await start({
    suite: 'ecdsa-secp256k1',
    allow: ['eth-tx:chain=1,total=1ether/1h'],
  });
  const to = `0x${'ab'.repeat(20)}` as const;
  const payment = { chainId: 1, to, value: parseEther('2'), gas: 1n, maxFeePerGas: 1n };
  const message = hexToBytes(serializeTransaction(payment));
  const signed = a.party.sign({ key, message, hash: 'keccak256', fresh: false }, forever());
  await expect(signed).rejects.toEqual(refusedBy('total'));
  expect(countsOf(a)).toEqual(['release total requester 1']);
});
