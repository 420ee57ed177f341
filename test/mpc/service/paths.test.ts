/** Tests signing with derivation paths, on real party services. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nextList } from '../../../src/access/list.ts';
import { sessionMetadata } from '../../../src/audit/session-metadata.ts';
import { fromHex, sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { SignResponse } from '../../../src/mpc/api/responses.ts';
import type { PolicyInput } from '../../../src/mpc/policy/policy-program.ts';
import { openResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import { checkSignRequest } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import type { SignCall } from '../../../src/mpc/protocols/sign/sign-large.ts';
import { examineSignature } from '../../../src/mpc/protocols/sign/signed-request.ts';
import { DERIVATION_SUITES } from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf, SUITE_TABLE } from '../../../src/threshold/suites/index.ts';
import type { FrostSuite } from '../../../src/threshold/types.ts';
import { signedBy, user } from '../../access/support.ts';
import { inParts, randomContent } from '../../dht/blocks-support.ts';
import { isWiped } from '../../support/secret.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  takeShare,
  until,
} from './cluster.ts';
import { eventsOf, refusedBy } from './decryption-fixture.ts';
import { entryAt, idsOf, key } from './key-fixture.ts';
import { start as startHosts } from './recovery-fixture.ts';
import {
  listsOf,
  planGroup,
  propose,
  signedFor,
  start as startWithUsers,
  unverified,
} from './users-fixture.ts';

const message = utf8Bytes('pay one coin');

const LARGE = randomContent('paths', LIMITS.signMessageBytes + 1);
const FROST_SUITES = ['ed25519', 'secp256k1-tr'] as const;

const start = (suite: string, rules: object = {}, setup?: ClusterOptions) =>
  startHosts(3, { suite, ...rules }, setup);

const sign = ({ party }: TestNode, path?: string, change?: Partial<SignCall>) =>
  party.sign({ key, message, path, fresh: false, ...change }, forever());

/** Verifies with noble, which hosts do not use for that. */
function isValid({ suite, signature, publicKey }: SignResponse, signed = message): boolean {
  const [bytes, point] = [fromHex(signature)!, fromHex(publicKey)!];
  const curve = suite === 'ed25519' ? ed25519 : suite === 'secp256k1-tr' ? schnorr : secp256k1;
  return curve.verify(bytes.subarray(0, 64), signed, point);
}

/** Builds a proposal without checking the key's rules or the user, as a modified host could. */
function plan(
  node: TestNode,
  path: string | undefined,
  call: Partial<ReturnType<typeof signedFor>> = {},
) {
  const { context } = node.party.kinds.sign;
  const { allow: _, ...unruled } = entryAt(node).key;
  const { requestedBy, evidence: encoded } = call;
  const checked = checkSignRequest(
    { key, message, path, fresh: true, requestedBy },
    unruled,
    context,
  );
  return planGroup(node, { ...checked, evidence: unverified(encoded) }).body;
}

describe.each(DERIVATION_SUITES)('%s', (suite) => {
  it('has a separate key, signature and result for each path', async () => {
    const inputs: PolicyInput[] = [];
    const judge = () => async (input: PolicyInput) => {
      inputs.push(input);
      return { ok: true } as const;
    };
    const { a, b, c, cluster } = await start(suite, {}, { judge });
    await cluster.kill(c);
    const paths = ['m', 'm/7/0', 'm/70'];
    const all = await Promise.all(paths.map((path) => sign(a, path)));
    for (const field of ['publicKey', 'signature', 'requestId', 'address'] as const)
      expect(new Set(all.map((one) => one[field])).size, field).toBe(paths.length);
    for (const [i, signed] of all.entries()) {
      const { signature, publicKey, path, sessionId } = signed;
      expect([isValid(signed), signed.cached, path ?? 'm']).toEqual([true, false, paths[i]]);
      expect(await sign(a, paths[i])).toMatchObject({ signature, publicKey, cached: true });
      expect(await sign(b, paths[i])).toMatchObject({ signature, publicKey });
      const verifies = (path: string) =>
        b.party.verify(key, message, fromHex(signature)!, { path });
      expect(paths.filter(verifies)).toEqual([paths[i]]);

      const stored = a.party.kinds.sign.context.results.ofRequest(signed.requestId as never)!;
      const examined = examineSignature(
        b.party.key(key),
        openResult(stored, clusterId).record,
        message,
      );
      expect([examined.isValid, examined.fields.publicKey]).toEqual([true, publicKey]);
      const reports = [
        examined.fields,
        b.party.sessions.get(sessionId),
        sessionMetadata({ ...b.deps, self: b.peerId })(sessionId),
        ...inputs.filter((input) => input.sessionId === sessionId),
      ];
      expect(reports.map((one) => one?.path)).toEqual(Array(5).fill(path));
    }
    expect(await sign(a)).toMatchObject({ requestId: all[0]!.requestId, cached: true });
    expect(eventsOf(a, 'audit.requested').map(({ path }) => path)).toContain('m/70');
  });

  it("signs only at the paths of the key's rules, whatever the requesting host checks", async () => {
    const { a, b } = await start(suite, { allow: ['raw:path=m/0/*,path=m/5'] });
    for (const path of ['m/0/7', 'm/5']) expect(isValid(await sign(a, path))).toBe(true);
    for (const path of [undefined, 'm/0', 'm/1/7', 'm/0/7/0', 'm/55']) {
      await expect(sign(a, path), path).rejects.toEqual(refusedBy('form'));
      expect(await propose(a, b, plan(a, path)), path).toBe('form');
    }
  });

  it("signs only at the paths of a user's permission", async () => {
    const { a, b, c, first } = await startWithUsers(undefined, { suite });
    const users = [user('shop', { allow: [[key, 'raw:path=m/7']] }), ...first.list.users];
    users.sort((one, other) => one.name.localeCompare(other.name));
    for (const node of [a, b, c])
      await listsOf(node).submit(signedBy(nextList([first], { users }), 'root'));
    const shop = { requestedBy: 'login shop' };
    expect(isValid(await sign(a, 'm/7', shop))).toBe(true);
    for (const path of [undefined, 'm/8']) {
      await expect(sign(a, path, shop)).rejects.toEqual(refusedBy('user-rule'));
      expect(await propose(a, b, plan(a, path, shop))).toBe('user-rule');
    }
  });

  it("refuses a host that changes the path of a user's request, or reuses its approval", async () => {
    const { a, b } = await startWithUsers({ approvals: 1 }, { suite });
    const subject = { action: 'sign', key, messageHash: sha256(message) } as const;
    const asked = (path?: string) =>
      signedFor(a, { ...subject, ...(path && { path }) }, { approvers: ['ann'] });
    for (const [wanted, proposed] of [
      ['m/7', 'm/8'],
      ['m/7', undefined],
      [undefined, 'm/7'],
    ])
      expect(await propose(a, b, plan(a, proposed, asked(wanted)))).toBe('evidence');
    const other = asked('m/8');
    const evidence = { ...other.evidence, approvals: asked('m/7').evidence.approvals };
    expect(await propose(a, b, plan(a, 'm/8', { ...other, evidence }))).toBe('approver');
    expect(await propose(a, b, plan(a, 'm/7', asked('m/7')))).toBe('accepted');
  });
});

describe.each(FROST_SUITES)('%s', (suite) => {
  it('blames a signer whose share is for another path, and signs without it', async () => {
    const real = frostSuiteOf(suite);
    const deriveShare = vi.fn<FrostSuite['deriveShare']>(real.deriveShare);
    const faulty: FrostSuite['deriveShare'] = (share, derived) =>
      deriveShare(share, { ...derived, tweak: 1n });
    const patchDeps: ClusterOptions['patchDeps'] = (name, deps) => {
      const own = { ...real, deriveShare: name === 'node1' ? faulty : deriveShare };
      return { ...deps, suites: new Map([...SUITE_TABLE, [suite, own]]) };
    };
    const { a, b, c, cluster } = await start(suite, {}, { patchDeps });
    cluster.net.far.set(c.peerId, 100);
    const signed = await sign(a, 'm/0/7');
    expect([isValid(signed), new Set(signed.signers)]).toEqual([true, new Set(idsOf([a, c]))]);
    const culprits = (node: TestNode) =>
      eventsOf(node, 'session.progress').flatMap((one) =>
        one.event === 'culprit' ? [one.peerId] : [],
      );
    await until('c has verified the evidence', () => culprits(c).length > 0, 10_000);
    expect([culprits(a), culprits(c)]).toEqual([[b.peerId], [b.peerId]]);
    expect(deriveShare.mock.results.map(({ value }) => isWiped(value.signingShare))).toEqual(
      Array(4).fill(true),
    );
  });

  it('finishes at the same path after its coordinator fails', async () => {
    const { a, b, c, cluster } = await start(suite);
    const body = plan(a, 'm/0/7');
    expect(await propose(a, b, body)).toBe('accepted');
    await cluster.kill(a);
    const isDone = () =>
      b.party.sessions.list().some((one) => one.kind === 'sign' && one.state === 'completed');
    await until('the others have signed', isDone);
    const signed = await sign(b, 'm/0/7');
    expect([isValid(signed), signed.cached]).toEqual([true, true]);
    expect(new Set(signed.signers)).toEqual(new Set(idsOf([b, c])));
  });

  it("signs with a delegate's supplied share", async () => {
    const cluster = await TestCluster.start(3, { roles: ['persistent', 'persistent', 'delegate'] });
    onTestFinished(() => cluster.stop());
    const request = { name: key, suite, threshold: 2, composition: { persistent: 2, delegate: 1 } };
    await cluster.node(0).party.createKey(request, forever());
    await keyEverywhere(cluster);
    const delegate = cluster.node(2);
    await until('the share is held', () => delegate.party.key(key).status === 'active');
    const share = takeShare(delegate.party, key);
    await cluster.kill(cluster.node(1));
    expect(isValid(await sign(delegate, 'm/0/7', { share }))).toBe(true);
  });
});

it('signs a large message at several paths at once', async () => {
  const { a, b } = await start('ed25519');
  const ask = (node: TestNode, path: string) => sign(node, path, { message: inParts(LARGE) });
  const all = await Promise.all(['m', 'm/1', 'm/2'].map((path) => ask(a, path)));
  expect(all.map((one) => isValid(one, LARGE))).toEqual([true, true, true]);
  expect(new Set(all.map(({ publicKey }) => publicKey)).size).toBe(3);
  expect(await ask(b, 'm/1')).toMatchObject({ signature: all[1]!.signature, cached: true });
});
