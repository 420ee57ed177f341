/**
 * Rolling upgrade from the previous release, which then refuses the upgraded data. The tests are
 * consecutive stages of one hardened cluster, which has users, guarded keys and a CA with name
 * constraints. They use only the APIs and the command line, so they do not depend on how either version
 * stores or exchanges its state. A second cluster has no users, and is hardened only after its upgrade.
 */
import { spawn } from 'node:child_process';
import { createPublicKey, randomBytes, verify, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { KeyView, SessionResponse, SignResponse } from '../../src/mpc/api/responses.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { testCsr } from '../ca/support.ts';
import { untilActive } from '../support/active-key.ts';
import { awaitPendingChange, withApprovals } from '../support/approvals.ts';
import { bzzzPath, Cluster, run, runInProcess, type TestNode, until } from '../support/cluster.ts';
import { haveVoters } from '../support/election.ts';
import { type OldRelease, oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { LONG_TIMEOUTS } from '../support/records.ts';
import { Users } from '../support/users.ts';

const missing = oldReleaseMissing();
if (missing !== undefined) console.warn(`skipped: rolling upgrade: ${missing}`);

/** Long enough for a busy machine. Nothing waits for it unless the test fails. */
const TIMEOUT_MS = 120_000;
const POLL = { timeout: TIMEOUT_MS, interval: 100 };
/** Large enough that both a stored file and a message to sign are transferred in blocks. */
const LARGE_BYTES = 1_500_000;

/** The log messages for protocol violations. */
const REJECTED =
  /rejected a request from another host|dropped invalid gossip message|closed the message stream to host after an error/;

/** The state that every host must report for a key. */
interface KeyState {
  readonly publicKey: string;
  readonly epoch: number;
  readonly threshold: number;
  readonly holders: readonly TestNode[];
  /** The rule under test: the longest message that the key signs. */
  readonly messageBytes: number;
}

function isSigned(publicKey: string, message: string, signature: string): boolean {
  const x = Buffer.from(publicKey, 'hex').toString('base64url');
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
  return verify(null, Buffer.from(message), key, Buffer.from(signature, 'hex'));
}

describe.skipIf(missing !== undefined)('a hardened cluster of the previous release', () => {
  let old: OldRelease;
  let cluster: Cluster;
  let a: TestNode;
  let b: TestNode;
  let c: TestNode;
  const keys = new Map<string, KeyState>();
  /** The latest signature of each host with each key. */
  const stored = new Map<string, { node: TestNode; request: object; signature: string }>();
  /** A ciphertext for each decryption key, made when the key was new. Its plaintext is the name. */
  const ciphertexts = new Map<string, string>();
  let ecdsaKey: KeyView;
  let guardedKey: KeyView;
  /** An age file for the guarded key `box`. */
  let secretFile: string;
  let users: Users;
  let caCertificate: X509Certificate;
  let messages = 0;

  const running = () => cluster.nodes.filter((node) => node.running);
  const idsOf = (nodes: readonly TestNode[]) => nodes.map(({ peerId }) => peerId).sort();
  const stateOf = (name: string) => keys.get(name)!;

  /** Sends a request as the new command does. The owner uses the keys, so they are unguarded. */
  function post<T>(node: TestNode, path: string, body: object): Promise<T> {
    const json = { ...(path === '/v1/keys' && { guard: null }), ...body, timeoutMs: TIMEOUT_MS };
    const route = `POST ${path}` as 'POST /v1/keys';
    return node.control(2 * TIMEOUT_MS).invoke(route, { body: json } as never) as Promise<T>;
  }

  /** Waits until every running host reports the expected state of every key. */
  async function converged(): Promise<void> {
    for (const node of running()) {
      for (const [name, { holders, messageBytes, ...state }] of keys) {
        await vi.waitFor(async () => {
          const key = await node.get<KeyView>(`/v1/keys/${name}`);
          const reported = { ...key, holders: key.parties.map(({ peerId }) => peerId).sort() };
          expect(reported, `${name} on ${node.name}`).toMatchObject({
            ...state,
            holders: idsOf(holders),
            limits: { messageBytes },
            status: holders.includes(node) ? 'active' : 'public',
          });
        }, POLL);
      }
    }
  }

  async function create(name: string, holders: readonly TestNode[]): Promise<void> {
    const [threshold, messageBytes] = [2, 1_000];
    const { publicKey } = await post<KeyView>(a, '/v1/keys', {
      name,
      suite: 'ed25519',
      threshold,
      participants: idsOf(holders),
      limits: { messageBytes },
    });
    keys.set(name, { publicKey, epoch: 0, threshold, holders, messageBytes });
    await converged();
  }

  /** Requests a change on `node`, approves it on all other hosts, and waits for it to spread. */
  async function change(
    node: TestNode,
    name: string,
    action: string,
    body: object,
    result: Partial<KeyState>,
  ): Promise<void> {
    await withApprovals(running(), name, post(node, `/v1/keys/${name}/${action}`, body));
    keys.set(name, { ...stateOf(name), ...result });
    await converged();
  }

  const limit = (node: TestNode, name: string, messageBytes: number) =>
    change(node, name, 'rules', { limits: { messageBytes } }, { messageBytes });

  const refresh = (node: TestNode, name: string) =>
    change(node, name, 'refresh', {}, { epoch: stateOf(name).epoch + 1 });

  function reshare(node: TestNode, name: string, threshold: number, holders: readonly TestNode[]) {
    const result = { threshold, holders, epoch: stateOf(name).epoch + 1 };
    return change(node, name, 'reshare', { threshold, participants: idsOf(holders) }, result);
  }

  /** A request for a message of `length` bytes that was not signed before. */
  const newRequest = (key: string, length: number) => ({
    key,
    message: String(++messages).padEnd(length, '.'),
    encoding: 'utf8',
  });

  /**
   * On every running holder of every key that has a quorum, signs the longest allowed message and
   * checks that one more byte is refused.
   */
  async function signsWithinRules(): Promise<void> {
    await converged();
    for (const [name, { publicKey, threshold, holders, messageBytes }] of keys) {
      const online = holders.filter((node) => node.running);
      if (online.length < threshold) continue;
      for (const node of online) {
        const where = `${name} on ${node.name}`;
        const request = newRequest(name, messageBytes);
        const { signature } = await post<{ signature: string }>(node, '/v1/sign', request);
        expect(isSigned(publicKey, request.message, signature), where).toBe(true);
        stored.set(where, { node, request, signature });
        const tooLong = post(node, '/v1/sign', newRequest(name, messageBytes + 1));
        await expect(tooLong, where).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
      }
    }
  }

  async function signsAtPath(node: TestNode): Promise<SignResponse & { address: string }> {
    const request = { ...newRequest('two', 9), path: 'm/0/7' };
    const signed = await post<SignResponse & { address: string }>(node, '/v1/sign', request);
    expect(isSigned(signed.publicKey, request.message, signed.signature)).toBe(true);
    return signed;
  }

  /** Creates a 2-of-3 key, and waits until every host can use it. */
  async function createOn(
    node: TestNode,
    name: string,
    suite: string,
    options: object = {},
  ): Promise<KeyView> {
    const request = { name, suite, threshold: 2, parties: 3, ...options };
    const key = await post<KeyView>(node, '/v1/keys', request);
    await vi.waitFor(async () => {
      for (const holder of cluster.nodes) {
        expect(await holder.get(`/v1/keys/${name}`)).toMatchObject({ status: 'active' });
      }
    }, POLL);
    return key;
  }

  async function createDecryptionKey(node: TestNode, name: string): Promise<KeyView> {
    const key = await createOn(node, name, 'tdh2');
    const { ciphertext } = await node.post<{ ciphertext: string }>(`/v1/keys/${name}/encrypt`, {
      plaintext: btoa(name),
    });
    ciphertexts.set(name, ciphertext);
    return key;
  }

  /** Signs with FROST and ECDSA, decrypts, and shares a file, on every running host. */
  async function works(): Promise<void> {
    await signsWithinRules();
    const publicKey = Buffer.from(ecdsaKey.publicKey, 'hex');
    for (const node of running()) {
      const request = newRequest('ecdsa', 32);
      const { signature } = await post<{ signature: string }>(node, '/v1/sign', request);
      const compact = Buffer.from(signature, 'hex').subarray(0, 64);
      expect(secp256k1.verify(compact, Buffer.from(request.message), publicKey), node.name).toBe(
        true,
      );
      for (const [name, ciphertext] of ciphertexts) {
        const decrypted = await post(node, '/v1/decrypt', { key: name, ciphertext });
        expect(decrypted, `${name} on ${node.name}`).toMatchObject({ plaintext: btoa(name) });
      }
      const address = `ucxl://shared:notes@lab:handbook/${messages}.md`;
      await node.post('/v1/records/put', { address, bytes: signature, encoding: 'hex' });
      await vi.waitFor(async () => {
        for (const reader of running()) {
          const file = await reader.get(`/v1/records/get?${new URLSearchParams({ address })}`);
          expect(file).toMatchObject({ bytes: signature });
        }
      }, POLL);
    }
  }

  /** Runs a command of the user `builder` through one host, and returns its output. */
  async function asUser(
    node: TestNode,
    args: readonly string[],
    input?: string | Uint8Array,
  ): Promise<string> {
    const words = ['--endpoint', node.name, ...args];
    const { code, stdout, stderr } = await runInProcess(words, users.get('builder').env, input);
    expect(code, `bzzz ${words.join(' ')}: ${stderr}`).toBe(0);
    return stdout;
  }

  /** A user signs, decrypts and gets a certificate with guarded keys, through every host. */
  async function servesUsers(): Promise<void> {
    for (const node of cluster.nodes) {
      await expect.poll(() => node.get('/v1/access'), POLL).toMatchObject({ mode: 'serving' });
      await expect.poll(() => node.get('/v1/ca/tls'), POLL).toMatchObject({ isWaiting: false });
      expect(await node.get('/v1/roster')).toMatchObject({ hardened: true });
      const message = `guarded ${++messages}`;
      const { signature } = JSON.parse(
        await asUser(node, ['sign', 'guarded', '--message', message, '--json']),
      );
      expect(isSigned(guardedKey.publicKey, message, signature), node.name).toBe(true);
      await expect(
        post(node, '/v1/sign', newRequest('guarded', 9)),
        node.name,
      ).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });

      expect(await asUser(node, ['decrypt', 'box', '--file', secretFile])).toBe('secret');

      const name = `host${messages}.lab`;
      const file = join(cluster.home, `${name}.crt`);
      await asUser(
        node,
        ['cert', 'issue', '--ca', 'tls', '--csr', '-', '--out', file],
        testCsr([name]),
      );
      const certificate = new X509Certificate(await readFile(file));
      expect(certificate.checkHost(name)).toBe(name);
      expect(certificate.verify(caCertificate.publicKey), node.name).toBe(true);
    }
  }

  /** Starts a host while the others are down, so everything that it reports comes from its own disk. */
  async function startsAloneWithItsData(host: TestNode): Promise<void> {
    const results = [...stored.values()].filter(({ node }) => node === host);
    expect(results).toHaveLength(
      [...keys.values()].filter(({ holders }) => holders.includes(host)).length,
    );
    await host.start();
    await converged();
    for (const { request, signature } of results) {
      expect(await post(host, '/v1/sign', request)).toMatchObject({ signature, cached: true });
    }
    expect(await host.cli(['audit', 'verify'])).toMatchObject({ code: 0 });
  }

  /** Restarts a host with this version. The other two must sign while it is down. */
  async function upgrade(node: TestNode, whileDown?: () => Promise<void>): Promise<void> {
    await node.kill('SIGTERM');
    await whileDown?.();
    await works();
    node.program = bzzzPath;
    await node.start();
    await cluster.meshed();
    await works();
    await servesUsers();
  }

  /** Runs the command line under test, whichever version the host's daemon has. */
  const newCli = (node: TestNode, ...args: readonly string[]) =>
    run(bzzzPath, args, { env: node.env, cwd: node.home });

  async function succeeds(node: TestNode, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await newCli(node, ...args);
    expect(code, `bzzz ${args.join(' ')}: ${stderr}`).toBe(0);
    return stdout + stderr;
  }

  beforeAll(async () => {
    old = openOldRelease();
    // Without automatic promotion, only the tests change the voters.
    const env = { ...LONG_TIMEOUTS, BZZZ_AUTO_PROMOTE: 'false' };
    cluster = await Cluster.start(3, env, undefined, old.program);
    [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];

    for (const [i, { peerId }] of [b, c].entries()) {
      await a.post('/v1/roster/promote', { peer: peerId });
      await haveVoters(cluster.nodes, i + 2);
    }
    users = await Users.init(cluster);
    await cluster.harden();

    // 2-of-3, with a history that ends in a rule change. It signs while any host is down.
    await create('two', [a, b]);
    await refresh(a, 'two');
    await reshare(a, 'two', 2, [a, b, c]);
    await limit(b, 'two', 900);

    // 3-of-3, with a history that ends in a refresh. Each signature needs every host's share.
    await create('three', [a, b, c]);
    await limit(a, 'three', 900);
    await reshare(c, 'three', 3, [a, b, c]);
    await refresh(b, 'three');

    ecdsaKey = await createOn(a, 'ecdsa', 'ecdsa-secp256k1');
    await createDecryptionKey(a, 'before');

    // Every use of these three keys needs all hosts, and therefore both versions.
    const caFile = join(cluster.home, 'tls.crt');
    const options = ['--names', '*.lab', '--name-constraints', '--guard', '--threshold', '3'];
    await a.json(['cert', 'init', 'tls', ...options, '--out', caFile]);
    caCertificate = new X509Certificate(await readFile(caFile));
    const guarded = { threshold: 3, guard: { approvals: 0 } };
    guardedKey = await createOn(a, 'guarded', 'ed25519', guarded);
    await createOn(a, 'box', 'x25519', guarded);
    secretFile = join(cluster.home, 'secret.age');
    await a.json(['encrypt', 'box', '--file', '-', '--out', secretFile], 'secret');
    await users.add('builder', '--may', 'sign:guarded,decrypt:box,sign:tls');
  });
  afterAll(async () => {
    await cluster?.stop();
  });

  it('signs, decrypts and issues before the upgrade', async () => {
    await works();
    await servesUsers();
  });

  it('signs, decrypts and issues with one host upgraded', () => upgrade(a));

  it('creates keys on either version, which both versions can use', async () => {
    for (const [node, name] of [
      [a, 'by-new'],
      [b, 'by-old'],
    ] as const) {
      const key = await createDecryptionKey(node, name);
      expect(key.commitmentRound).toBe(true);
      expect(key.transitVersion).toBeGreaterThan(1);
    }
    // The proposals for a key at epoch 0 name no link. Every signature needs both versions.
    await create('mixed', [a, b]);
    await works();
  });

  it('stores and signs a large file on either version', async () => {
    const options = { threshold: 3, limits: { messageBytes: 2 * LARGE_BYTES } };
    const { publicKey } = await createOn(b, 'large', 'ed25519', options);
    for (const [writer, reader] of [
      [a, b],
      [b, a],
    ] as const) {
      const text = randomBytes(LARGE_BYTES / 2).toString('hex');
      const path = `films/${writer.name}`;
      const stored = await writer.json(['put', path, '-', '--ack', 'quorum'], text);
      expect(stored).toMatchObject({ ack: 'quorum' });
      expect((await reader.cli(['get', path, '--consistent'])).stdout === text, path).toBe(true);
      const { signature } = await writer.json<{ signature: string }>(
        ['sign', 'large', '--file', '-'],
        text,
      );
      expect(isSigned(publicKey, text, signature), writer.name).toBe(true);
    }
  });

  it('decides conditional writes with voters of both versions', async () => {
    const put = (node: TestNode, version: number) =>
      node.cli(['put', 'locks/job', '-', '--if-version', `${version}`], `${node.name}`);
    for (const [version, [winner, loser]] of (
      [
        [a, b],
        [b, a],
      ] as const
    ).entries()) {
      expect(await put(winner, version)).toMatchObject({ code: 0 });
      expect((await put(loser, version)).stderr).toContain('CONFLICT');
      expect((await loser.cli(['get', 'locks/job', '--consistent'])).stdout).toBe(winner.name);
    }
  });

  it('adds a user, whom hosts of both versions serve', async () => {
    const added = await users.add('newcomer');
    for (const node of [a, b]) await added.json(['--endpoint', node.name, 'whoami']);
  });

  it('changes the voters only with endorsements from two hosts, one of each version', async () => {
    for (const [path, first, second, voters] of [
      ['/v1/roster/demote', a, b, 2],
      ['/v1/roster/promote', b, a, 3],
    ] as const) {
      const body = { peer: c.peerId };
      await expect(first.post(path, body)).rejects.toMatchObject({ code: 'APPROVAL_REQUIRED' });
      await second.post(path, body);
      await haveVoters(cluster.nodes, voters);
    }
  });

  it('asks hosts of both versions about the use of a key', async () => {
    for (const node of [a, b]) {
      const report = await succeeds(node, 'key', 'retire', 'two', '--dry-run');
      expect(report).toMatch(/audit logs of n\d, n\d, n\d/);
    }
  });

  it('refuses a key with approval by hosts on the new version, until it is converted', async () => {
    await createOn(a, 'asks', 'ed25519', { threshold: 3 });
    await expect(createOn(b, 'more', 'ed25519', { policy: 'approve' })).rejects.toThrow();
    // The two old hosts can still give a key that policy.
    await createOn(b, 'held', 'ed25519');
    await withApprovals([c], 'held', post(b, '/v1/keys/held/rules', { policy: 'approve' }));
    await expect.poll(() => a.get('/v1/keys/held'), POLL).toMatchObject({ policy: 'approve' });
    await expect(post(a, '/v1/sign', newRequest('held', 9))).rejects.toMatchObject({
      details: { rule: 'unconverted' },
    });
    // The upgraded holder refuses an old host's request, so one denial ends it.
    const refusal = post(b, '/v1/sign', newRequest('held', 9)).catch(({ why }) => why);
    const { sessionId } = await until('c is asked', async () =>
      (await c.get<SessionResponse[]>('/v1/sessions')).find(
        ({ kind, key }) => kind === 'sign' && key === 'held',
      ),
    );
    await until('the denial', () => c.post(`/v1/sessions/${sessionId}/deny`, {}).catch(() => {}));
    expect(await refusal).toContain('bzzz key rules held --policy auto --approvals N');
    const converting = succeeds(a, ...'key rules held --policy auto --approvals 1'.split(' '));
    await withApprovals([b, c], 'held', converting);
    expect(await b.get('/v1/keys/held')).toMatchObject({ policy: 'auto', guard: { approvals: 1 } });
  });

  it('retires a key and revokes a token with the new command line and an old daemon', async () => {
    await succeeds(b, 'key', 'retire', 'asks');
    for (const node of [a, c]) {
      const { sessionId } = await awaitPendingChange(node, 'asks');
      await succeeds(node, 'session', 'approve', sessionId, '--yes', 'asks');
    }
    await expect.poll(() => c.get('/v1/keys/asks'), POLL).toMatchObject({ status: 'retired' });
    await b.post('/v1/tokens', { name: 'reviewer', may: ['read'] });
    await succeeds(b, 'token', 'revoke', 'reviewer');
    expect(await b.get('/v1/tokens')).toEqual([]);
  });

  it('watches a file with the new command line and an old daemon', async () => {
    const address = 'ucxl://shared:notes@lab:handbook/watched.md';
    const put = (bytes: string) => b.post('/v1/records/put', { address, bytes, encoding: 'hex' });
    await put('01');
    const env = { ...process.env, ...b.env };
    const watch = spawn(bzzzPath, ['watch', address, '--from', '0.0'], { env });
    onTestFinished(() => void watch.kill());
    let text = '';
    for (const stream of [watch.stdout, watch.stderr]) stream.on('data', (part) => (text += part));
    await expect.poll(() => text, POLL).toMatch(/^put +1 .*\n$/);
    await put('02');
    await expect.poll(() => text, POLL).toMatch(/^put +1 .*\nput +2 .*\n$/);
  });

  it('applies changes requested on either version to all hosts', async () => {
    await limit(a, 'two', 800);
    await refresh(b, 'two');
    await limit(c, 'three', 800);
    await refresh(a, 'three');
    await signsWithinRules();
  });

  it('tells a second upgraded host of a rule change that it missed', () =>
    upgrade(b, () => limit(c, 'two', 700)));

  it('accepts meta with the old host as a participant, and shows it on both versions', async () => {
    const meta = 'ticket 7';
    const requestArgs = { name: 'noted', suite: 'ed25519', threshold: 3, parties: 3, meta };
    const key = await post<KeyView>(a, '/v1/keys', requestArgs);
    await vi.waitFor(async () => {
      for (const node of [b, c]) {
        expect(await node.get('/v1/keys/noted')).toMatchObject({ status: 'active' });
      }
    }, POLL);
    const request = newRequest(key.keyId, 9);
    const signed = await post<{ sessionId: string }>(a, '/v1/sign', { ...request, meta });
    for (const { sessionId } of [key, signed]) {
      expect(await b.get(`/v1/sessions/${sessionId}`)).toMatchObject({ meta });
      expect(await c.get(`/v1/sessions/${sessionId}`)).toMatchObject({ meta });
    }
  });

  it('signs with derivation paths, whichever version asks', async () => {
    for (const node of [a, c]) {
      const { address } = await signsAtPath(node);
      // A host that did not sign lacks the message, and so cannot verify the result.
      await expect
        .poll(() => b.get(`/v1/results?${new URLSearchParams({ address })}`), POLL)
        .toMatchObject({ path: 'm/0/7' });
    }
  });

  it('reshares from the old host to the upgraded ones, and back', async () => {
    await reshare(c, 'two', 2, [a, b]);
    await signsWithinRules();
    await reshare(a, 'two', 2, [a, b, c]);
    await signsWithinRules();
  });

  it('signs, decrypts and issues with all hosts upgraded', () => upgrade(c));

  it('creates, reshares and refreshes keys and changes rules after the upgrade', async () => {
    await create('new', [a, b]);
    await reshare(b, 'new', 2, [a, c]);
    await limit(c, 'three', 600);
    await refresh(c, 'three');
    await refresh(a, 'two');
    await limit(b, 'two', 600);
    await signsWithinRules();
    // The host must start on these rows in the next stage.
    await signsAtPath(c);
  });

  it('has lost nothing on the host that was upgraded last', async () => {
    await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
    await startsAloneWithItsData(c);
  });

  it('is refused by the previous release, which leaves the data usable', async () => {
    await c.kill('SIGTERM');
    const { code, stdout, stderr } = await run(old.program, ['daemon'], { env: c.env });
    expect(stdout + stderr).toContain('SCHEMA_TOO_NEW');
    expect(code).toBe(1);
    await startsAloneWithItsData(c);

    await Promise.all([a.start(), b.start()]);
    await cluster.meshed();
    await works();
    await servesUsers();
  });

  it('has rejected no message between its hosts', async () => {
    const logs = await Promise.all(cluster.nodes.map(({ logFile }) => readFile(logFile, 'utf8')));
    expect(logs.flatMap((log) => log.split('\n')).filter((line) => REJECTED.test(line))).toEqual(
      [],
    );
    for (const node of cluster.nodes)
      expect(await succeeds(node, 'audit', '--json', '--action', 'peer.violation')).not.toContain(
        'records',
      );
  });
});

describe.skipIf(missing !== undefined)(
  'a cluster that the previous release has not hardened',
  () => {
    let cluster: Cluster;
    let [a, b, c] = [] as unknown as [TestNode, TestNode, TestNode];
    let publicKey: string;
    let spare: string;
    const address = 'ucxl://shared:notes@lab:handbook/old.md';
    const NEEDS_HARDENING = {
      code: 'REFUSED_BY_POLICY',
      hint: expect.stringContaining('bzzz harden'),
    };
    const invite = async (by: TestNode) =>
      (await by.post<{ invitation: string }>('/v1/invitations')).invitation;
    const membersOn = async (node: TestNode) =>
      (await node.get<RosterResponse>('/v1/roster')).members.length;

    /** Signs without a pause through `node` while `work` runs. Any failure fails the test. */
    async function underLoad(node: TestNode, work: () => Promise<void>): Promise<void> {
      let isDone = false;
      const sign = async (): Promise<void> => {
        do {
          const message = randomBytes(8).toString('hex');
          const request = { key: 'release', message, encoding: 'utf8', timeoutMs: TIMEOUT_MS };
          const { signature } = await node.post<SignResponse>('/v1/sign', request, 2 * TIMEOUT_MS);
          expect(isSigned(publicKey, message, signature)).toBe(true);
          await sleep(20);
        } while (!isDone);
      };
      await Promise.all([sign(), work().finally(() => (isDone = true))]);
    }

    beforeAll(async () => {
      cluster = await Cluster.start(3, LONG_TIMEOUTS, undefined, openOldRelease().program);
      cluster.program = bzzzPath;
      [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
      const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
      ({ publicKey } = await a.post<KeyView>('/v1/keys', key));
      await untilActive(cluster.nodes, 'release');
      await a.post('/v1/records/put', { address, bytes: '07', encoding: 'hex', ack: 'quorum' });
      spare = await invite(a);
    });
    afterAll(() => cluster?.stop());

    it('signs while its hosts are upgraded one at a time', async () => {
      for (const node of cluster.nodes) {
        await underLoad(node === a ? b : a, async () => {
          await node.kill('SIGTERM');
          node.program = bzzzPath;
          await node.start();
          await cluster.meshed();
        });
      }
    });

    it('then admits and removes nobody, and says why', async () => {
      await expect(invite(a)).rejects.toMatchObject(NEEDS_HARDENING);
      for (const change of ['remove', 'demote'])
        await expect(a.post(`/v1/roster/${change}`, { peer: c.peerId })).rejects.toMatchObject(
          NEEDS_HARDENING,
        );
      expect((await a.cli(['status'])).stdout).toContain('bzzz harden');
      expect((await a.cli(['doctor'])).stdout).toContain('[not-hardened]');
      const early = await cluster.enlist(spare);
      early.spawn();
      await expect.poll(() => early.log(), POLL).toContain('until it is hardened');
      await early.kill();
    });

    it('is hardened by two owners while it signs, without users', async () => {
      await underLoad(c, async () => {
        const { stdout, stderr } = await a.cli(['harden', '--yes', 'lab']);
        expect(stdout).toMatch(/^state +waiting$/m);
        expect(stderr).toMatch(/^warning: .*bzzz harden/m);
        await cluster.harden();
      });
      expect((await a.cli(['status'])).stdout).not.toContain('bzzz harden');
      const file = await c.get(`/v1/records/get?${new URLSearchParams({ address })}`);
      expect(file).toMatchObject({ bytes: '07' });
    });

    it('lets one host neither admit nor remove another, but two', async () => {
      const d = await cluster.create();
      d.peerId = (await d.json<{ peerId: string }>(['join', await invite(c)])).peerId;
      d.spawn();
      await expect.poll(() => d.log(), POLL).toContain('waiting for the approval of a second host');
      await expect(
        c.post('/v1/roster/remove', { peer: a.peerId, force: true }),
      ).rejects.toMatchObject({ code: 'APPROVAL_REQUIRED' });
      await c.post('/v1/roster/deny', { peer: a.peerId });
      expect(await membersOn(b)).toBe(3);
      await b.post('/v1/roster/approve', { change: 'admit', peer: d.peerId });
      await expect.poll(() => membersOn(b), POLL).toBe(4);
    });

    it('needs no second owner if one of two hosts was lost before', async () => {
      await cluster.stop();
      cluster = await Cluster.start(2, {}, undefined, openOldRelease().program);
      const { founder } = cluster;
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      founder.program = bzzzPath;
      await founder.start();
      const { epoch } = await founder.get<RosterResponse>('/v1/roster');
      await founder.json([
        'roster',
        'recover',
        '--voters',
        'n1',
        '--from-epoch',
        `${epoch}`,
        '--without',
        'n2',
        '--yes',
        'lab',
      ]);
      await until('the hardening', () => cluster.harden().then(() => true), TIMEOUT_MS);
      expect(await membersOn(founder)).toBe(1);
      await invite(founder);
    });
  },
);
