/** Every host consults its own CA state, on every path to its share. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { serialsHash } from '../../../src/access/statements.ts';
import { contributionEvents, type SignedContent } from '../../../src/audit/contributions.ts';
import { type CaRule, caRefusal } from '../../../src/ca/types.ts';
import { CA_CONFLICTS } from '../../../src/mpc/policy/authority.ts';
import { checkSignRequest } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import type { SignCall } from '../../../src/mpc/protocols/sign/sign-large.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { encodeName, FOR_SERVERS, leafCertificate } from '../../support/x509-bytes.ts';
import { ACME_RULE, authorityOf, ca, claimOf, MANUAL_RULE, start } from './ca-fixture.ts';
import { forever, type TestNode, until } from './cluster.ts';
import { eventsOf, refusedBy } from './decryption-fixture.ts';
import { addRemovedRule, converged, entryAt, key } from './key-fixture.ts';
import { planGroup, propose, running, signedFor, unverified } from './users-fixture.ts';

const leaf = (name: string) =>
  leafCertificate({ subject: encodeName([['CN', name]]), extensions: [FOR_SERVERS] });
const MANUAL = { key, message: leaf('wiki.lab'), fresh: false, timeoutMs: 10_000 };
const ACME = { message: leaf('db.lab'), claim: claimOf({ kind: 'acme', account: 'thumbprint' }) };
const MAINTENANCE = { message: Buffer.from('a list'), claim: claimOf({ kind: 'maintenance' }) };
const REVOCATION = {
  ...MAINTENANCE,
  claim: claimOf({ kind: 'revocation', serials: ['0a', '0b'] }),
};

const sign = ({ party }: TestNode, call: Partial<SignCall> = {}) =>
  party.sign({ ...MANUAL, ...call }, forever());

/** Builds a proposal without any check, as a modified host could. */
function plan(node: TestNode, call: Partial<SignCall> & { message?: Uint8Array } = {}) {
  const { context } = node.party.kinds.sign;
  const { allow: _rules, limits: _limits, ...info } = entryAt(node).key;
  const { claim, evidence, fresh = true } = call;
  const checked = checkSignRequest(
    { ...MANUAL, ...call },
    { ...info, requesters: [node.peerId] },
    context,
  );
  return planGroup(node, { ...checked, claim, fresh, evidence: unverified(evidence) }).body;
}

const refuse = (rule: CaRule) => () => Promise.reject(caRefusal(rule, 'no'));
const contributions = (node: TestNode) =>
  eventsOf(node, 'audit.contributed')
    .flatMap((data) => contributionEvents(data as unknown as SignedContent))
    .map(({ details }) => details);

describe('a request to a managed CA', () => {
  it('is stored by its signers before the response, and is not published or shared', async () => {
    const { a, b, c, cluster } = await start();
    await cluster.kill(c);
    authorityOf(a).before.signed = () => sleep(30);
    expect((await sign(a)).address).toBeNull();
    expect(authorityOf(a).steps).toEqual(['review', 'record', 'signed']);
    await expect.poll(() => authorityOf(b).steps).toEqual(['review', 'record', 'signed']);
    const [one, two] = await Promise.all([sign(a), sign(a, { claim: MAINTENANCE.claim })]);
    expect(one.sessionId).not.toBe(two.sessionId);
    expect(
      [...a.disk.keys(), ...b.disk.keys()].filter((row) => /^(results|answers)/.test(row)),
    ).toEqual([]);
  });

  it('gets no contribution from a host that fails to record it', async () => {
    const { a, b, c } = await start();
    for (const node of [b, c]) authorityOf(node).before.record = refuse('ca');
    await expect(sign(a)).rejects.toEqual(refusedBy('ca'));
    await expect(sign(b)).rejects.toEqual(refusedBy('ca'));
    expect([b, c].flatMap(contributions)).toEqual([]);
  });

  it('is refused by a host without CA state', async () => {
    const { a, b } = await start({}, undefined, { patchDeps: (_, deps) => deps });
    await expect(sign(a)).rejects.toEqual(refusedBy('ca'));
    expect(await propose(a, b, plan(a))).toBe('ca');
  });

  it('is reviewed and recorded again after a restart', async () => {
    const { a, b, c, cluster, fixture } = await start();
    await cluster.kill(c);
    const release = cluster.holdSessions();
    const signing = sign(a, { ...REVOCATION, timeoutMs: 60_000 });
    await running(1, b);
    await fixture.restart(b);
    release();
    await signing;
    expect(authorityOf(b).steps.slice(0, 2)).toEqual(['review', 'record']);
  });

  it('cannot be altered by a relay, and is stored after a takeover', async () => {
    const { a, b, c } = await start();
    const body = plan(a, { claim: MAINTENANCE.claim });
    const { details: _details, ...noDetails } = body;
    for (const altered of [
      noDetails,
      { ...body, details: plan(a).details! },
      { ...body, details: plan(a, { claim: REVOCATION.claim }).details! },
      { ...body, messages: [ACME.message] },
      { ...body, preimages: [ACME.message] },
    ])
      await expect(propose(c, b, altered)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    expect(await propose(c, b, { ...body, messages: [] })).toBe('ca');
    expect(await propose(a, b, plan(a, { fresh: false }))).toBe('ca');
    expect(authorityOf(b).steps).toEqual([]);
    expect(await propose(a, b, body)).toBe('accepted');
    await until('b has the signature', () => authorityOf(b).steps.includes('signed'));
  });

  it('cannot share a session with another request', async () => {
    const { a, b } = await start();
    const requests = [MANUAL.message, leaf('db.lab')].map((message) => {
      const { allow: _rules, ...info } = entryAt(a).key;
      const checked = checkSignRequest({ ...MANUAL, message }, info, a.party.kinds.sign.context);
      return { ...checked, fresh: true };
    });
    expect(await propose(a, b, planGroup(a, ...requests).body)).toBe('ca');
    expect(authorityOf(b).steps).toEqual([]);
  });

  it('cannot be altered by a relay in version 1, and is stored after a takeover', async () => {
    const { a, b, c, cluster } = await start();
    cluster.untagged.add(c.peerId);
    const body = plan(a, { claim: MAINTENANCE.claim });
    const [{ claim: _claim, ...noClaim }, { origin: _origin, ...noOrigin }] = [body, body];
    for (const altered of [
      noClaim,
      noOrigin,
      { ...body, claim: REVOCATION.claim },
      { ...body, message: null },
    ])
      expect(await propose(c, b, altered)).toBe('ca');
    await expect(propose(c, b, { ...body, message: ACME.message })).rejects.toMatchObject({
      code: 'BAD_MESSAGE',
    });
    expect(await propose(a, b, plan(a, { fresh: false }))).toBe('ca');
    expect(authorityOf(b).steps).toEqual([]);
    expect(await propose(a, b, body)).toBe('accepted');
    await until('b has the signature', () => authorityOf(b).steps.includes('signed'));
  });

  it('has no derivation path', async () => {
    const { a, b } = await start();
    const derived = { ...MAINTENANCE, path: 'm/0' };
    await expect(sign(a, derived)).rejects.toEqual(refusedBy('ca'));
    expect(await propose(a, b, plan(a, derived))).toBe('ca');
  });

  it('has no choice of ECDSA hash', async () => {
    const { a, b } = await start({ suite: 'ecdsa-p256' });
    const digest = { ...MAINTENANCE, message: new Uint8Array(32).fill(1), hash: 'none' } as const;
    await expect(sign(a, digest)).rejects.toEqual(refusedBy('ca'));
    expect(await propose(a, b, plan(a, digest))).toBe('ca');
    await sign(a, MAINTENANCE);
  });

  it.each([
    ['becomes managed', undefined],
    ['gets another URL', { ...ca, url: 'https://old.lab' }],
  ])('ends if the key %s meanwhile', async (_, before) => {
    const { a, b, cluster } = await start({ ca: before });
    cluster.holdSessions();
    const signing = sign(a).catch((error: unknown) => error);
    await propose(a, b, plan(a));
    await running(2, b);
    await a.party.changeRules({ key, ca }, forever());
    await expect.poll(() => b.party.runningSessions, { timeout: 5_000 }).toBe(0);
    expect(await signing).toEqual(refusedBy('ca'));
  });
});

describe('the basis', () => {
  it('separates ACME rules from manual rules', async () => {
    const { a, b } = await start({ allow: ['x509:dns=intranet,max=1d,purpose=server', ACME_RULE] });
    expect(await propose(a, b, plan(a))).toBe('form');
    for (const name of ['intranet', '*.lab'])
      expect(await propose(a, b, plan(a, { ...ACME, message: leaf(name) }))).toBe('form');
    expect(authorityOf(b).steps).not.toContain('record');
  });

  it('exempts ACME from the guard, but not from the rate limit', async () => {
    const limits = { perMinute: 1 };
    const { a, b, c, cluster } = await start(
      { allow: [MANUAL_RULE, ACME_RULE], limits },
      { approvals: 0 },
    );
    await cluster.kill(c);
    expect(await propose(a, b, plan(a, { requestedBy: 'login dev' }))).toBe('guard');
    await sign(a, ACME);
    expect(contributions(b)).toMatchObject([
      {
        acmeAccount: 'thumbprint',
        claimedClient: 'acme',
        serial: '01',
        names: ['db.lab'],
        subjectKey: expect.any(String),
      },
    ]);
    expect(await propose(a, b, plan(a, ACME))).toBe('rate');
  });

  it("exempts maintenance from limits and users' approvals", async () => {
    const { a } = await start({ limits: { perMinute: 1, messageBytes: 1 } }, { approvals: 2 });
    await sign(a, MAINTENANCE);
    await sign(a, { ...MAINTENANCE, requestedBy: 'login root' });
  });

  it('G5: lets a key with a removed rule renew its lists, and nothing else', async () => {
    const { a, b, c } = await start();
    await addRemovedRule([a, b, c], { policy: 'approve', limits: { namedTokens: true } });
    await sign(a, MAINTENANCE);
    for (const call of [{}, REVOCATION])
      await expect(sign(a, call)).rejects.toEqual(refusedBy('unconverted'));
  });

  it('leaves the policy program and `key stop` in force', async () => {
    const judge = (name: string) => async () =>
      name === 'node1' ? { ok: false as const, reason: 'no' } : { ok: true as const };
    const { a, b, c } = await start({}, undefined, { judge });
    await c.party.stopKey(key);
    expect(await propose(a, b, plan(a, MAINTENANCE))).toBe('program');
    expect(await propose(a, c, plan(a, MAINTENANCE))).toBe('stopped');
  });

  it('decides who may propose', async () => {
    const { a, b, d, cluster } = await start();
    expect(await propose(d, b, plan(d, MAINTENANCE))).toBe('requester');
    expect(authorityOf(b).steps).toEqual([]);
    await a.party.changeRules({ key, requesters: [d.peerId] }, forever());
    await converged(cluster.nodes);
    for (const call of [{}, REVOCATION])
      expect(await propose(a, b, plan(a, call))).toBe('requester');
    await sign(a, MAINTENANCE);
    await sign(d);
    expect(authorityOf(d).steps).toEqual(['review', 'signed']);
  });

  it("requires a revoker's signature over the serials, and no approvals", async () => {
    const { a, b, c, cluster } = await start({}, { approvals: 2 });
    await cluster.kill(c);
    const by = (user: string, ...serials: string[]) => ({
      ...REVOCATION,
      ...signedFor(a, { action: 'revoke', key, serialsHash: serialsHash(serials) }, { user }),
    });
    const valid = by('root', '0b', '0a');
    expect(await propose(a, b, plan(a, REVOCATION))).toBe('guard');
    expect(await propose(a, b, plan(a, by('dev', '0a', '0b')))).toBe('user');
    expect(await propose(a, b, plan(a, by('root', '0a')))).toBe('evidence');
    expect(await propose(a, b, plan(a, { ...valid, meta: 'lost' }))).toBe('evidence');
    await sign(a, valid);
    expect(contributions(b)).toMatchObject([
      { login: 'root', attribution: 'verified', revoking: ['0a', '0b'] },
    ]);
  });
});

describe('an outdated list', () => {
  it('fails without a timeout once no other holder can sign', async () => {
    const { a, b, c, cluster } = await start();
    authorityOf(b).before.review = refuse('ca-outdated');
    authorityOf(c).before.review = () => sleep(50);
    await sign(a, MAINTENANCE);
    authorityOf(c).before.review = refuse('ca-restored');
    await expect(sign(a, MAINTENANCE)).rejects.toEqual(refusedBy('ca-outdated'));
    await cluster.kill(c);
    await expect(sign(a, MAINTENANCE)).rejects.toEqual(refusedBy('ca-outdated'));
    expect(eventsOf(b, 'session.refused')).toContainEqual(
      expect.objectContaining({ message: CA_CONFLICTS.get('ca-outdated') }),
    );
    expect(a.log.filter((line) => /^warn.*outdated/.test(line))).toEqual([]);
  });

  it('is canceled on every holder without a warning', async () => {
    const { a, b, c, cluster } = await start();
    const release = cluster.holdSessions();
    const overtaken = new AbortController();
    const signing = a.party.sign({ ...MANUAL, ...REVOCATION }, overtaken.signal);
    await running(1, a, b, c);
    release();
    overtaken.abort();
    await expect(signing).rejects.toMatchObject({ code: 'INTERRUPTED' });
    await running(0, a, b, c);
    expect([...a.log, ...b.log].filter((line) => /^warn.*canceled/.test(line))).toEqual([]);
  });

  it('does not wait for a holder that is connected but silent', async () => {
    const { a, b, c, cluster } = await start();
    authorityOf(b).before.review = refuse('ca-outdated');
    const topics: readonly string[] = [TOPICS.propose, TOPICS.message];
    cluster.net.tamper = ({ to, topic }) =>
      to === c.peerId && topics.includes(topic) ? 'drop' : 'pass';
    await expect(sign(a, { ...MAINTENANCE, timeoutMs: 20_000 })).rejects.toEqual(
      refusedBy('ca-outdated'),
    );
  });
});
