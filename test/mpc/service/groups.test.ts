/** Concurrent requests share a session, but each keeps its own checks, result and audit entries. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { contributionEvents, type SignedContent } from '../../../src/audit/contributions.ts';
import { toAuditEvent } from '../../../src/audit/event-mapping.ts';
import { sessionMetadata } from '../../../src/audit/session-metadata.ts';
import type { RequestId, SessionId } from '../../../src/base/brands.ts';
import { fromHex, sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { encodeJws } from '../../../src/formats/jws.ts';
import type { SignResponse } from '../../../src/mpc/api/responses.ts';
import { MAX_RUNNING, type PolicyHook } from '../../../src/mpc/policy/policy-program.ts';
import { isSigning, openProposal } from '../../../src/mpc/proposal.ts';
import { packResults, unpackResults } from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { openResult, signResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import { checkSignRequest } from '../../../src/mpc/protocols/sign/plan-signature.ts';
import { SigningSession } from '../../../src/mpc/protocols/sign/session.ts';
import type { SignCall } from '../../../src/mpc/protocols/sign/sign-large.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { MAX_HISTORY } from '../../../src/mpc/sessions/store.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { frostSuiteOf, SUITE_TABLE } from '../../../src/threshold/suites/index.ts';
import type { FrostSuite } from '../../../src/threshold/types.ts';
import { isWiped } from '../../support/secret.ts';
import { clusterId, forever, type TestCluster, type TestNode, until } from './cluster.ts';
import { refusedBy } from './decryption-fixture.ts';
import { entryAt, idsOf, key } from './key-fixture.ts';
import { makeQuick } from './quick-sessions.ts';
import {
  call,
  plan,
  planGroup,
  propose,
  running,
  signedFor,
  start as startHosts,
} from './users-fixture.ts';

const GUARD = { approvals: 0 };
/** With this threshold, one holder's refusal is final. */
const ALL = { threshold: 3 };
const TEXTS = ['one', 'two', 'three'];

interface Setup {
  readonly guard?: typeof GUARD;
  readonly rules?: object;
  /** The policy program of `b`. It gets the text of the message. */
  readonly program?: (text: string) => ReturnType<PolicyHook>;
}

/** Starts the hosts, and records the messages for which each creates a FROST signature share. */
async function start({ guard, rules, program }: Setup = {}) {
  const real = frostSuiteOf('ed25519');
  const made = new Map<string, string[]>();
  const hosts = await startHosts(guard, rules, {
    patchDeps(name, deps) {
      const sign: FrostSuite['sign'] = (...args) => {
        made.getOrInsert(name, []).push(Buffer.from(args[4] as Uint8Array).toString());
        return real.sign(...args);
      };
      const suites = new Map([...SUITE_TABLE, ['ed25519', { ...real, sign }]] as const);
      if (name !== 'node1' || program === undefined) return { ...deps, suites };
      const policyProgram: PolicyHook = ({ message }) =>
        program(Buffer.from(message!, 'hex').toString());
      return { ...deps, suites, policyProgram };
    },
  });
  return { ...hosts, sharesOf: ({ name }: TestNode) => made.get(name) ?? [] };
}

const request = (text: string) => ({ key, message: utf8Bytes(text), fresh: false });

const sign = ({ party }: TestNode, text: string, change?: Partial<SignCall>, signal = forever()) =>
  party.sign({ ...request(text), ...change }, signal);

const burst = (node: TestNode, texts: readonly string[], change?: Partial<SignCall>) =>
  Promise.all(texts.map((text) => sign(node, text, change)));

const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => `text ${i}`);

const errorOf = (work: Promise<unknown>): Promise<unknown> => work.catch((error: unknown) => error);

/** Verifies with noble, which hosts do not use for that. */
const isValid = ({ suite, signature, publicKey }: SignResponse, text: string): boolean =>
  (suite === 'ed25519' ? ed25519 : secp256k1).verify(
    fromHex(signature)!.subarray(0, 64),
    utf8Bytes(text),
    fromHex(publicKey)!,
  );

const distinct = <T>(all: readonly T[], field: keyof T): number =>
  new Set(all.map((one) => one[field])).size;

/** The signing proposals that were sent directly, to one host or to any. */
const proposalsIn = ({ net }: TestCluster, to?: TestNode) =>
  net.frames
    .filter((frame) => frame.topic === TOPICS.propose && frame.to === (to?.peerId ?? frame.to))
    .map(({ body }) => openProposal(wire.readPropose(body).proposal, clusterId))
    .filter(isSigning);

/** The number of items of each session. */
const sizesIn = (cluster: TestCluster): readonly number[] => [
  ...new Map(
    proposalsIn(cluster).map(({ sid, proposal }) => [sid, proposal.items.length]),
  ).values(),
];

/** A host's audit entries about one message, with their details flattened. */
function audited({ events, deps, peerId }: TestNode, action: string, text: string) {
  const lookup = sessionMetadata({ ...deps, self: peerId });
  return events
    .flatMap(({ kind, data }) =>
      kind === 'audit.contributed'
        ? contributionEvents(data as unknown as SignedContent)
        : (toAuditEvent(kind, data, lookup) ?? []),
    )
    .filter((one) => one.action === action && one.details?.messageHash === toHex(sha256(text)))
    .map(({ actor, outcome, details }) => ({ actor, outcome, ...details }));
}

async function endsOn(node: TestNode, text: string) {
  await until(
    `${node.name} audits ${text}`,
    () => audited(node, 'key.signed', text).length > 0,
    30_000,
  );
  return audited(node, 'key.signed', text);
}

/** A policy program that decides on the text `slow` when the test does. */
function slowProgram() {
  const { promise, resolve } = Promise.withResolvers<Awaited<ReturnType<PolicyHook>>>();
  const program: NonNullable<Setup['program']> = async (text) =>
    text === 'slow' ? promise : { ok: true };
  return { program, decide: resolve };
}

describe('concurrent requests', () => {
  it('share sessions, and each has its own signature, path, note and address', async () => {
    const { a, b, cluster } = await start();
    const texts = numbered(LIMITS.sharesPerSession / 2 + 2);
    const own = (i: number) => ({ path: `m/${i}`, meta: `note ${i}` });
    const all = await Promise.all(texts.map((text, i) => sign(a, text, own(i))));
    expect(sizesIn(cluster).toSorted((x, y) => x - y)).toEqual([2, texts.length - 2]);
    for (const field of ['publicKey', 'signature', 'requestId', 'address'] as const)
      expect(distinct(all, field), field).toBe(texts.length);
    expect(new Set(all.map(({ signature }) => signature.slice(0, 64))).size).toBe(texts.length);
    const { byAddress } = cluster.records;
    await until('all are published', () => all.every(({ address }) => byAddress.has(address!)));
    for (const [i, signed] of all.entries()) {
      const { sessionId, requestId, signature, address } = signed;
      expect([isValid(signed, texts[i]!), signed.path, signed.cached]).toEqual([
        true,
        `m/${i}`,
        false,
      ]);
      const [record] = byAddress.get(address!)!.values();
      expect(toHex(openResult(record!, clusterId).record.signature)).toBe(signature);
      for (const { party } of [a, b])
        expect(party.sessions.get(sessionId).items).toContainEqual(
          expect.objectContaining({ requestId, ...own(i) }),
        );
    }
  });

  it('do not make a lone request wait for a timer', async () => {
    const { a, cluster } = await start();
    const after = vi.spyOn(a.clock, 'after').mockReturnValue(() => {});
    const signing = sign(a, 'one');
    await until('it is proposed', () => proposalsIn(cluster).length > 0);
    after.mockRestore();
    expect([isValid(await signing, 'one'), sizesIn(cluster)]).toEqual([true, [1]]);
  });

  it('G1: are audited on every holder, each with its own verified user', async () => {
    const { a, b, c, cluster } = await start({ guard: GUARD });
    await makeQuick(cluster, key);
    const items = ['dev', 'ops', 'dev'].map((user, i) => ({
      user,
      text: TEXTS[i]!,
      path: `m/${i}`,
      meta: `note ${i}`,
    }));
    const calls = items.map(({ user, text, path, meta }) => {
      const subject = { action: 'sign', key, messageHash: sha256(text), path, note: meta } as const;
      return { ...request(text), path, meta, ...signedFor(a, subject, { user }) };
    });
    const all = await Promise.all(calls.map((one) => a.party.sign(one, forever())));
    expect(distinct(all, 'sessionId')).toBe(1);
    const { sessionId, signers } = all[0]!;
    expect(signers).toHaveLength(2);
    for (const node of [a, b, c])
      for (const { user: login, text, path, meta } of items) {
        const actor = node === a ? 'self' : a.peerId;
        expect(await endsOn(node, text), node.name).toMatchObject([
          { actor, outcome: 'ok', sessionId, login, attribution: 'verified', path, meta },
        ]);
      }
  });

  it('that are credentials stay private, and each signer audits its contribution', async () => {
    const { a, b, c, d, cluster } = await start();
    await makeQuick(cluster, key);
    const tokens = ['a1', 'a2'].map((jti) =>
      Buffer.from(encodeJws('{"alg":"EdDSA"}', JSON.stringify({ jti }))).toString(),
    );
    const users = ['dev', 'ops'];
    const [secret, open] = await Promise.all([
      Promise.all(tokens.map((text, i) => sign(a, text, { requestedBy: `login ${users[i]}` }))),
      burst(a, TEXTS, { fresh: true }),
    ]);
    expect(sizesIn(cluster).toSorted()).toEqual([2, 3]);
    expect(secret.map(({ address }) => address)).toEqual([null, null]);
    await running(0, a, b, c);
    for (const { party } of cluster.nodes) await party.kinds.sign.flush();
    const published = new Set(cluster.records.published.map(({ address }) => address));
    expect([...published].filter((one) => one.endsWith('/result')).sort()).toEqual(
      open.map(({ address }) => address).sort(),
    );
    for (const [i, { signature, signers }] of secret.entries()) {
      const contains = (bytes: Uint8Array) => Buffer.from(bytes).includes(signature, 0, 'hex');
      expect(cluster.nodes.flatMap(({ disk }) => [...disk.values()]).some(contains)).toBe(false);
      const receivers = cluster.net.frames.filter(({ body }) => contains(body)).map(({ to }) => to);
      for (const outsider of [undefined, d.peerId]) expect(receivers).not.toContain(outsider);
      for (const node of [a, b, c].filter(({ peerId }) => signers.includes(peerId)))
        expect(audited(node, 'key.contributed', tokens[i]!)).toMatchObject([
          { jti: `a${i + 1}`, login: users[i] },
        ]);
    }
    const again = await burst(a, tokens);
    expect(distinct([...secret, ...again], 'signature')).toBe(4);
  });

  it('are sent one by one in version 1 while a holder lacks the tag', async () => {
    const { a, b, c, cluster } = await start();
    cluster.untagged.add(c.peerId);
    const all = await burst(a, TEXTS, { requestedBy: 'login dev' });
    for (const node of [b, c]) for (const text of TEXTS) await endsOn(node, text);
    expect(all.map((one, i) => isValid(one, TEXTS[i]!))).toEqual([true, true, true]);
    expect(proposalsIn(cluster, c).map(({ proposal }) => proposal.v)).toEqual([1, 1, 1]);
    cluster.untagged.clear();
    await burst(a, numbered(3));
    expect(sizesIn(cluster)).toEqual([1, 1, 1, 3]);
  });

  it('for an ECDSA key have their own nonces and paths', async () => {
    const { a, cluster } = await start({ rules: { suite: 'ecdsa-secp256k1' } });
    const texts = numbered(2 * LIMITS.ecdsaItemsPerSession + 1);
    const all = await Promise.all(texts.map((text, i) => sign(a, text, { path: `m/${i % 2}` })));
    expect(all.filter((one, i) => !isValid(one, texts[i]!))).toEqual([]);
    expect(new Set(all.map(({ signature }) => signature.slice(0, 64))).size).toBe(texts.length);
    expect(distinct(all, 'publicKey')).toBe(2);
    expect(Math.max(...sizesIn(cluster))).toBe(LIMITS.ecdsaItemsPerSession);
  });
});

describe('a refused item', () => {
  type Hosts = Awaited<ReturnType<typeof start>>;

  /** Gives `b` the group of a requester that then fails. `b` and `c` must finish it. */
  async function expectRefused(
    { a, b, c, cluster, sharesOf }: Hosts,
    { body }: ReturnType<typeof planGroup>,
    good: readonly string[],
    reasons: Readonly<Record<string, string>>,
  ): Promise<void> {
    await cluster.kill(a);
    expect(await propose(c, b, body)).toBe('accepted');
    for (const node of [b, c]) {
      for (const text of good) expect(await endsOn(node, text)).toMatchObject([{ outcome: 'ok' }]);
      for (const [text, reason] of Object.entries(reasons))
        expect(await endsOn(node, text), text).toMatchObject([
          { actor: a.peerId, outcome: 'refused', message: expect.stringContaining(reason) },
        ]);
    }
    await running(0, b, c);
    for (const node of [b, c]) expect(new Set(sharesOf(node))).toEqual(new Set(good));
  }

  it("gets no share if it breaks the key's rules, whatever the requester checks", async () => {
    const hosts = await start({ rules: { allow: ['raw:path=m/0'], limits: { messageBytes: 8 } } });
    const { allow: _allow, limits: _limits, ...unruled } = entryAt(hosts.a).key;
    const paths = { one: 'm/0', astray: 'm/1', 'far too long': 'm/0', two: 'm/0' };
    const requests = Object.entries(paths).map(([text, path]) =>
      checkSignRequest({ ...request(text), path }, unruled, hosts.a.party.kinds.sign.context),
    );
    await expectRefused(hosts, planGroup(hosts.a, ...requests), ['one', 'two'], {
      astray: 'signing rules of the key',
      'far too long': '8-byte limit',
    });
  });

  it.each([
    ['an ordinary', undefined],
    ['a guarded', GUARD],
  ])('G1: gets no share of %s key if its own user may not sign it', async (_, guard) => {
    const hosts = await start(guard && { guard });
    const { a } = hosts;
    const group = plan(
      a,
      call(a, 'one'),
      call(a, 'limited', { user: 'wiki' }),
      call(a, 'forbidden', { user: 'ann' }),
      call(a, 'two', { user: 'ops' }),
    );
    await expectRefused(hosts, group, ['one', 'two'], {
      limited: 'signing rules of the user',
      forbidden: 'ann',
    });
  });

  it("G1: gets no share with another item's evidence, or with none", async () => {
    const hosts = await start({ guard: GUARD });
    const { a } = hosts;
    const first = call(a, 'one');
    const group = plan(
      a,
      first,
      { ...first, ...request('borrowed') },
      { ...first, ...request('unsigned'), evidence: undefined },
      call(a, 'two', { user: 'ops' }),
    );
    await expectRefused(hosts, group, ['one', 'two'], {
      borrowed: 'the signed request of user dev',
      unsigned: 'no user signed',
    });
  });

  it("gets no share beyond the holders' rate limit, which counts items", async () => {
    const hosts = await start({ rules: { limits: { perMinute: 2 } } });
    const group = plan(hosts.a, ...TEXTS.map(request));
    await expectRefused(hosts, group, ['one', 'two'], { three: 'rate limit' });
  });

  it('fails alone on the requester', async () => {
    const { a, cluster } = await start({ rules: { limits: { perMinute: 2, messageBytes: 8 } } });
    const timeoutMs = 20_000;
    const ends = await Promise.all(
      [
        sign(a, 'far too long', { timeoutMs }),
        sign(a, 'limited', { timeoutMs, requestedBy: 'login wiki' }),
        ...TEXTS.map((text) => sign(a, text, { timeoutMs })),
      ].map(errorOf),
    );
    const ok = expect.objectContaining({ cached: false });
    expect(ends).toEqual([refusedBy('size'), refusedBy('user-rule'), ok, ok, refusedBy('rate')]);
    expect(sizesIn(cluster)).toEqual([2]);
  });

  it("fails with its own reason, from a cosigner's program or access list", async () => {
    const program = async (text: string) =>
      text.startsWith('bad') ? { ok: false as const, reason: `no ${text}` } : { ok: true as const };
    const { a, b, cluster, remove, sharesOf } = await start({ program, rules: ALL });
    await remove('dev', b);
    const ends = await Promise.all(
      [
        sign(a, 'bad 1'),
        sign(a, 'one', { requestedBy: 'login ops' }),
        sign(a, 'removed', { requestedBy: 'login dev' }),
        sign(a, 'bad 2'),
      ].map(errorOf),
    );
    expect(ends).toEqual([
      refusedBy('program'),
      expect.objectContaining({ cached: false }),
      refusedBy('user'),
      refusedBy('program'),
    ]);
    const reasons = ends.map((end) => (end as BzzzError).why?.match(/no bad \d/g) ?? []);
    expect(reasons).toEqual([['no bad 1'], [], [], ['no bad 2']]);
    expect([sizesIn(cluster), new Set(sharesOf(b))]).toEqual([[4], new Set(['one'])]);
    expect(await endsOn(b, 'removed')).toMatchObject([{ outcome: 'refused', login: 'dev' }]);
    expect(await endsOn(a, 'removed')).toMatchObject([{ outcome: 'failed', login: 'dev' }]);
  });

  it('is signed by the holders that accept it', async () => {
    const program = async (text: string) =>
      text === 'two' ? { ok: false as const, reason: 'no' } : { ok: true as const };
    const { a, b, c, cluster, sharesOf } = await start({ program });
    cluster.net.far.set(c.peerId, 20);
    const [, two] = await burst(a, TEXTS);
    expect(new Set(two!.signers)).toEqual(new Set(idsOf([a, c])));
    expect(sharesOf(b)).not.toContain('two');
  });

  it.each(['requester', 'cosigner'])(
    'G3: ends alone when the %s learns that its user was removed',
    async (who) => {
      const { a, b, cluster, remove, sharesOf } = await start({ rules: ALL });
      const release = cluster.holdSessions();
      const kept = sign(a, 'one', { requestedBy: 'login ops' });
      const removed = errorOf(sign(a, 'two', { requestedBy: 'login dev' }));
      await running(1, a, b);
      await remove('dev', who === 'requester' ? a : b);
      release();
      expect([await removed, isValid(await kept, 'one')]).toEqual([refusedBy('user'), true]);
      expect([sizesIn(cluster), new Set(sharesOf(b))]).toEqual([[2], new Set(['one'])]);
    },
  );

  it('G3: gets no share if its user is removed while the program runs', async () => {
    const { program, decide } = slowProgram();
    const { a, b, remove, sharesOf } = await start({ program, rules: ALL });
    const removed = errorOf(sign(a, 'slow', { requestedBy: 'login dev' }));
    await sign(a, 'one', { requestedBy: 'login ops' });
    await remove('dev', b);
    decide({ ok: true });
    expect(await removed).toEqual(refusedBy('user'));
    expect(sharesOf(b)).not.toContain('slow');
  });

  it('is not audited as signed because the requester follows it with an old result', async () => {
    const { a, b } = await start({ guard: GUARD });
    const { context } = a.party.kinds.sign;
    const old = await Promise.all(TEXTS.map((text) => a.party.sign(call(a, text), forever())));
    const records = old.map(({ requestId }) => context.results.ofRequest(requestId as RequestId)!);
    const unsigned = TEXTS.map((text) => ({ ...request(text), requestedBy: 'login ops' }));
    const { signed, body } = plan(a, ...unsigned);
    await propose(a, b, body);
    context.registry.send(signed.sid, [b.peerId], packResults(records)[0]!);
    await until(
      'b has the results',
      () => b.deps.sessions.get(signed.sid)?.view.state === 'completed',
    );
    const entries = audited(b, 'key.signed', 'one');
    const ofReplay = entries.filter((one) => 'sessionId' in one && one.sessionId === signed.sid);
    expect(ofReplay).toMatchObject([{ outcome: 'refused' }]);
  });

  it('is audited once if its whole proposal is refused, and not if the session has ended', async () => {
    const { a, b, c, d, cluster } = await start();
    const { context } = a.party.kinds.sign;
    const requests = TEXTS.map((text) => checkSignRequest(request(text), entryAt(a).key, context));
    const { body } = planGroup(d, ...requests);
    expect([await propose(d, b, body), await propose(d, b, body)]).toEqual([
      'requester',
      'CONFLICT',
    ]);
    for (const text of TEXTS)
      expect(await endsOn(b, text)).toMatchObject([{ actor: d.peerId, outcome: 'refused' }]);

    cluster.net.tamper = ({ to, topic }) =>
      to === c.peerId && topic !== TOPICS.session ? 'drop' : 'pass';
    const [signed] = await burst(a, ['four', 'five']);
    const sid = signed!.sessionId as SessionId;
    await until('c hears of the end', () => c.deps.sessions.get(sid)?.view.state === 'completed');
    cluster.net.tamper = () => 'pass';
    expect(await propose(a, c, a.party.kinds.sign.context.registry.find(sid)!.body!)).toBe(
      'CONFLICT',
    );
    expect(audited(c, 'key.signed', 'four')).toEqual([]);
  });
});

describe('a slow item', () => {
  it('delays no other item', async () => {
    const { program, decide } = slowProgram();
    const { a, b, c, cluster, sharesOf } = await start({ program });
    await cluster.kill(c);
    const slow = sign(a, 'slow');
    await burst(a, TEXTS);
    await sign(a, 'later');
    expect(sharesOf(b)).not.toContain('slow');
    decide({ ok: true });
    expect([isValid(await slow, 'slow'), sizesIn(cluster)]).toEqual([true, [4, 1]]);
  });

  it.each([
    [{ ok: true }, [{ outcome: 'ok', attribution: 'verified' }]],
    [{ ok: false, reason: 'no' }, [{ outcome: 'refused' }]],
  ] as const)(
    'is audited with the verdict %j after others have signed it',
    async (verdict, ends) => {
      const { program, decide } = slowProgram();
      const { a, b, c, cluster, sharesOf } = await start({ guard: GUARD, program });
      cluster.net.far.set(c.peerId, 20);
      await Promise.all(['slow', 'one'].map((text) => a.party.sign(call(a, text), forever())));
      await endsOn(b, 'one');
      await running(0, b);
      decide(verdict);
      expect(await endsOn(b, 'slow')).toMatchObject(ends);
      expect(sharesOf(b)).not.toContain('slow');
    },
  );

  it('is not given to the policy program once it is canceled', async () => {
    const { promise, resolve } = Promise.withResolvers<{ ok: true }>();
    const seen: string[] = [];
    const program = async (text: string) => {
      seen.push(text);
      return text === 'quick' ? { ok: true as const } : promise;
    };
    const { a, b } = await start({ program, rules: ALL });
    const client = new AbortController();
    const texts = numbered(MAX_RUNNING + 1);
    const quick = sign(a, 'quick');
    const gone = texts.map((text) => errorOf(sign(a, text, {}, client.signal)));
    const kept = sign(a, 'kept');
    await quick;
    client.abort();
    await Promise.all(gone);
    const [session] = b.party.kinds.sign.context.registry.listOf(SigningSession);
    await until('b knows', () => session!.items.filter(({ ended }) => !ended).length === 1);
    resolve({ ok: true });
    await kept;
    expect(seen).toEqual(['quick', ...texts.slice(0, MAX_RUNNING), 'kept']);
    for (const text of texts)
      expect(await endsOn(b, text)).toMatchObject([{ outcome: 'failed', code: 'CANCELLED' }]);
  });

  it('whose client disconnects or times out ends alone, and leaves no timer or secret', async () => {
    const { a, b, c, cluster, sharesOf } = await start();
    const copy = vi.spyOn(Secret.prototype, 'copy');
    onTestFinished(() => copy.mockRestore());
    const release = cluster.holdSessions();
    const client = new AbortController();
    const gone = errorOf(sign(a, 'gone', {}, client.signal));
    const hasty = errorOf(sign(a, 'hasty', { timeoutMs: 2_000 }));
    const others = burst(a, TEXTS);
    await until('b has joined', () => proposalsIn(cluster, b).length > 1);
    client.abort();
    expect([await gone, await hasty]).toMatchObject([
      { code: 'INTERRUPTED' },
      { code: 'SESSION_EXPIRED' },
    ]);
    release();
    expect((await others).map((one, i) => isValid(one, TEXTS[i]!))).toEqual([true, true, true]);
    expect(sizesIn(cluster)).toContain(4);
    expect(sharesOf(a)).not.toContain('gone');
    await running(0, a, b, c);
    await until('no timer is left', () => cluster.nodes.every(({ party }) => party.timers === 0));
    expect(copy).toHaveBeenCalled();
    await until('all are wiped', () => copy.mock.results.every(({ value }) => isWiped(value)));
  });
});

describe('S6: equal requests', () => {
  it('get one signature, in one burst and in overlapping groups of several hosts', async () => {
    const { a, b, c, cluster } = await start();
    await makeQuick(cluster, key);
    const texts = numbered(6);
    const asked = [
      [a, [...texts.slice(0, 4), texts[0]!], 'login dev'],
      [a, texts.slice(0, 2), 'login ops'],
      [b, texts.slice(2), 'owner'],
      [c, texts.toReversed(), 'owner'],
    ] as const;
    const all = await Promise.all(
      asked.map(([node, some, requestedBy]) => burst(node, some, { requestedBy })),
    );
    expect([distinct(all.flat(), 'requestId'), distinct(all.flat(), 'signature')]).toEqual([6, 6]);
    await running(0, a, b, c);
  });

  it("get a cosigner's earlier signature without a new share, unless it refuses their user", async () => {
    const { a, b, c, cluster, remove, sharesOf } = await start();
    cluster.net.cut(a.peerId, b.peerId);
    cluster.net.cut(a.peerId, c.peerId);
    const [one, two] = await burst(b, ['one', 'two']);
    await running(0, b, c);
    for (const { party } of [b, c]) await party.kinds.sign.flush();
    await remove('dev', b, c);
    cluster.records.beforeLookup = () => Promise.reject(new BzzzError('BUSY', 'no lookups'));
    cluster.net.frames.length = 0;
    const before = [b, c].map((node) => sharesOf(node).length);
    for (const { peerId } of [b, c]) cluster.net.cut(a.peerId, peerId, false);
    const ends = await Promise.all([
      sign(a, 'one', { requestedBy: 'login ops' }),
      errorOf(sign(a, 'two', { requestedBy: 'login dev' })),
      sign(a, 'three'),
    ]);
    expect(ends).toEqual([
      expect.objectContaining({ signature: one!.signature, cached: true }),
      refusedBy('user'),
      expect.objectContaining({ cached: false }),
    ]);
    expect([
      sizesIn(cluster),
      new Set([b, c].flatMap((node, i) => sharesOf(node).slice(before[i]))),
    ]).toEqual([[3], new Set(['three'])]);
    const leaks = ({ body }: { body: Uint8Array }) =>
      Buffer.from(body).includes(two!.signature, 0, 'hex');
    expect(cluster.net.frames.filter(leaks)).toEqual([]);
  });
});

describe('a group', () => {
  it('S3: is finished by the other holders if its proposer dies halfway', async () => {
    const { program, decide } = slowProgram();
    const { a, b, c, cluster } = await start({ program });
    cluster.net.cut(a.peerId, c.peerId);
    cluster.net.cut(b.peerId, c.peerId);
    // Its client gets no response.
    void errorOf(sign(a, 'slow'));
    const early = await burst(a, TEXTS);
    await until('b has the results', () => audited(b, 'key.signed', 'three').length > 0);
    await cluster.kill(a);
    cluster.net.cut(b.peerId, c.peerId, false);
    decide({ ok: true });
    for (const node of [b, c])
      expect(await endsOn(node, 'slow')).toMatchObject([{ outcome: 'ok' }]);
    const [slow, ...others] = await burst(c, ['slow', ...TEXTS]);
    expect(slow).toMatchObject({ cached: true, sessionId: early[0]!.sessionId });
    expect([isValid(slow!, 'slow'), new Set(slow!.signers)]).toEqual([
      true,
      new Set(idsOf([b, c])),
    ]);
    expect(others.map(({ signature }) => signature)).toEqual(
      early.map(({ signature }) => signature),
    );
    await running(0, b, c);
  });

  it('S2: cannot be altered by a relay', async () => {
    const { a, b, c, cluster, sharesOf } = await start();
    const calls = [call(a, 'one'), { ...call(a, 'two', { user: 'ops' }), meta: 'note' }];
    const { body } = plan(a, ...calls);
    const messages = body.messages!;
    await cluster.kill(a);
    for (const change of [
      { messages: messages.toReversed() },
      { messages: messages.slice(0, 1) },
      { messages: [messages[0]!, utf8Bytes('other')] },
      { messages: [...messages, utf8Bytes('more')] },
      { preimages: [null, utf8Bytes('shown')] },
      { preimages: [null, null, utf8Bytes('more')] },
      { details: plan(a, ...calls.toReversed()).body.details! },
    ])
      await expect(propose(c, b, { ...body, ...change })).rejects.toMatchObject({
        code: 'BAD_MESSAGE',
      });
    expect(sharesOf(b)).toEqual([]);
    expect(await propose(c, b, body)).toBe('accepted');
    expect(await endsOn(b, 'two')).toMatchObject([{ outcome: 'ok', login: 'ops', meta: 'note' }]);
  });

  it("is audited as new by a signer, whatever session the results' author names", async () => {
    const { a, b } = await start({ rules: ALL });
    const { registry, deps } = a.party.kinds.sign.context;
    const send = registry.send.bind(registry);
    const relabel = (bytes: Uint8Array) =>
      signResult(
        { ...openResult(bytes, clusterId).record, sid: 'a'.repeat(64) as SessionId },
        deps.signer,
      );
    registry.send = (sid, to, message) =>
      send(sid, to, packResults(unpackResults(message)?.map(relabel) ?? [])[0] ?? message);
    await burst(a, TEXTS);
    const [entry] = await endsOn(b, 'one');
    expect(entry).toMatchObject({ outcome: 'ok' });
    expect(entry).not.toHaveProperty('cached');
  });

  it('cannot list a request twice', async () => {
    const { a, b } = await start();
    expect(await propose(a, b, plan(a, request('one'), request('one')).body)).toBe('BAD_MESSAGE');
  });
});

describe("a signer's share is audited", () => {
  /** Makes `b` send its shares, and withholds the results from it. */
  async function withoutResults(texts: readonly string[]) {
    const { a, b, cluster } = await start({ rules: ALL });
    await makeQuick(cluster, key);
    // Makes the session count as slow, as the requester's delay would.
    vi.spyOn(b.party.kinds.sign.context.latency, 'slowAfterMs').mockReturnValue(0);
    cluster.net.tamper = ({ to, topic }) =>
      to === b.peerId && topic === TOPICS.message ? 'drop' : 'pass';
    const [signed] = await burst(a, texts);
    return { a, b, cluster, signed: signed! };
  }

  it.each([[['one']], [TEXTS]])('if it shuts down before it knows the end of %j', async (texts) => {
    const { b, cluster } = await withoutResults(texts);
    await cluster.kill(b);
    for (const text of texts) expect(audited(b, 'key.contributed', text)).toHaveLength(1);
  });

  it('if newer sessions displace its session from the history as it completes', async () => {
    const { a, b, signed } = await withoutResults(['one']);
    const { sessions } = b.deps;
    const sid = signed.sessionId as SessionId;
    await until('b has reported its start', () => sessions.ownEvents(sid).length > 0);
    // Later gossip would add the session again.
    await until(
      'a has gossiped',
      () => sessions.get(sid)?.view.parties.get(a.peerId) === 'completed',
    );
    const observe = () =>
      sessions.register(plan(a, request('other')).signed, [], 2, {
        participating: false,
        sync: false,
      });
    await Promise.all(Array.from({ length: MAX_HISTORY - sessions.list().length }, observe));
    const append = sessions.append.bind(sessions);
    sessions.append = (...args) => append(...args).finally(observe);
    expect(b.party.runningSessions).toBe(1);
    const record = a.party.kinds.sign.context.results.ofRequest(signed.requestId as RequestId)!;
    b.party.kinds.sign.context.registry.find(sid)!.receive(a.peerId, packResults([record])[0]!);
    expect(await endsOn(b, 'one')).toMatchObject([{ outcome: 'ok' }]);
  });
});

it('S3: a holder can be invited again after its disk failed during admission', async () => {
  const { a, b, c, cluster } = await start();
  const { body } = plan(a, request('one'));
  cluster.records.beforeLocalRead = () => Promise.reject(new BzzzError('DISK_FAILED', 'no'));
  expect(await propose(c, b, body)).toBe('DISK_FAILED');
  cluster.records.beforeLocalRead = () => Promise.resolve();
  expect(await propose(a, b, body)).toBe('accepted');
});
