/** A stored key with the policy `approve` or `namedTokens` stays intact, but refuses every request. */
import { describe, expect, it } from 'vitest';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { checkSignRequest } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import { forever, type TestNode, until } from './cluster.ts';
import { ask, decrypt, encrypt, inputOf, refusedBy, SECRET } from './decryption-fixture.ts';
import { addRemovedRule, converged, entryAt, idsOf, key } from './key-fixture.ts';
import { call, listsOf, planGroup, propose, running, sign, start } from './users-fixture.ts';

const UNCONVERTED = refusedBy('unconverted');
const NAMED = { limits: { namedTokens: true } } as const;

const request = (requestedBy: string) => ({
  key,
  message: Buffer.from('m'),
  fresh: false,
  requestedBy,
});
const signAs = ({ party }: TestNode, by: string) => party.sign(request(by), forever());

/** Builds the proposal of a host that still enforces the rule. */
function proposal(node: TestNode) {
  const { context } = node.party.kinds.sign;
  const info = { ...entryAt(node).key, policy: 'auto', limits: {} } as const;
  const checked = checkSignRequest(request('token ci'), info, context);
  return planGroup(node, checked).body;
}

describe.each([
  { rule: { policy: 'approve' }, options: '--policy auto --approvals N', undo: { policy: 'auto' } },
  { rule: NAMED, options: '--guard --no-named-tokens', undo: { limits: { namedTokens: false } } },
] as const)('a key with $rule', ({ rule, options, undo }) => {
  it('G5: gets no signature from any holder, not even a cached one, until it is converted', async () => {
    const { a, b, c } = await start();
    await signAs(a, 'owner');
    await addRemovedRule([a, b, c], rule);
    for (const by of ['owner', 'token ci', 'login dev'])
      await expect(signAs(a, by)).rejects.toEqual(UNCONVERTED);
    for (const holder of [b, c]) expect(await propose(a, holder, proposal(a))).toBe('unconverted');
    const command = `bzzz key rules release ${options}`;
    await expect(signAs(b, 'owner')).rejects.toThrow(command);
    expect(JSON.stringify(c.party.conversionWarnings())).toContain(command);
    await a.party.changeRules({ key, ...undo }, forever());
    await converged([a, b, c]);
    await signAs(a, 'owner');
    expect(c.party.conversionWarnings()).toEqual([]);
  });

  it('G5: gets no partial decryption from any holder until it is converted', async () => {
    const { a, b, c } = await start(undefined, { suite: 'tdh2' });
    await addRemovedRule([a, b, c], rule);
    const ciphertext = encrypt(a);
    await expect(decrypt(a, ciphertext)).rejects.toEqual(UNCONVERTED);
    await expect(ask(a, b, inputOf(ciphertext))).rejects.toEqual(UNCONVERTED);
    await a.party.changeRules({ key, ...undo }, forever());
    await converged([a, b, c]);
    expect(await decrypt(a, ciphertext)).toBe(SECRET);
  });

  it('keeps the rule through a restart, a refresh, a repair, a reshare and other changes', async () => {
    const { a, b, c, d, first, fixture, refresh } = await start();
    await listsOf(d).install(first);
    await addRemovedRule([a, b, c], rule);
    await fixture.restart(b);
    await refresh();
    await c.deps.keystore.dropActive(entryAt(c).key.keyId);
    await c.party.redundancy.check();
    await a.party.repairKey({ key, peer: c.peerId }, forever());
    await a.party.changeRules({ key, limits: { perMinute: 9 } }, forever());
    await a.party.changeKey({ key, threshold: 2, participants: idsOf([a, b, d]) }, forever());
    await converged([a, b, d], 2);
    expect(entryAt(d).key).toMatchObject(rule);
    await expect(signAs(d, 'owner')).rejects.toEqual(UNCONVERTED);
  });

  it('cannot be created, requested or approved', async () => {
    const { a, b } = await start();
    const created = a.party.createKey(
      { name: 'new', suite: 'ed25519', threshold: 2, parties: 3, ...rule },
      forever(),
    );
    await expect(created).rejects.toThrow('is no longer supported');
    await expect(a.party.changeRules({ key, ...rule }, forever())).rejects.toThrow(
      'is no longer supported',
    );
    const entry = entryAt(a);
    const id = await a.party.kinds.dkg.context.changes.propose(entry, {
      ...keyConfigOf(entry.key),
      ...rule,
    });
    await until('b is asked', () => b.party.pendingApprovals === 1);
    await expect(b.party.sessions.approve(id)).rejects.toThrow('is no longer supported');
  });
});

it('the conversion to --approvals requires the approvals of users', async () => {
  const { a, b, c } = await start();
  await addRemovedRule([a, b, c], { policy: 'approve', ...NAMED });
  const guard = { approvals: 1 };
  await expect(a.party.changeRules({ key, guard }, forever())).rejects.toThrow(
    'both --approvals and',
  );
  // The guard implies `namedTokens`, which therefore no longer blocks the key.
  await a.party.changeRules({ key, policy: 'auto', guard }, forever());
  await converged([a, b, c]);
  await expect(sign(a, 'one')).rejects.toEqual(refusedBy('approver'));
  await a.party.sign(call(a, 'one', { approvers: ['ann'] }), forever());
  await a.party.changeRules({ key, guard: null }, forever());
  await expect(signAs(a, 'owner')).rejects.toEqual(UNCONVERTED);
});

it('a running request ends on every host when the key gets a removed rule', async () => {
  const { a, b, c, cluster } = await start();
  cluster.holdSessions();
  const failed = signAs(a, 'owner').catch((error: unknown) => error);
  await running(1, a, b, c);
  await addRemovedRule([a, b, c], { policy: 'approve' });
  expect(await failed).toMatchObject({ code: 'REFUSED_BY_POLICY' });
  await running(0, a, b, c);
});
