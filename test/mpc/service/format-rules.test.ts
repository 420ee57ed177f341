/**
 * Tests keys that may sign only certain message formats. Every holder enforces the rules
 * independently.
 */
import { generateKeyPairSync } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { PeerId, SessionId } from '../../../src/base/brands.ts';
import { fromHex, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { encodeJws } from '../../../src/formats/jws.ts';
import type { KeyEntry, Keyring } from '../../../src/mpc/keys/keyring.ts';
import { signMessage } from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import { login, userCertificate } from '../../support/ssh-bytes.ts';
import {
  altNames,
  encodeName,
  extension,
  FOR_SERVERS,
  leafCertificate,
} from '../../support/x509-bytes.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

const HOUR = 3_600;
const nowS = (): number => Math.floor(Date.now() / 1_000);
const create = (cluster: TestCluster, name: string, allow: readonly string[]) =>
  cluster
    .node(0)
    .party.createKey({ name, suite: 'ed25519', threshold: 2, parties: 3, allow }, forever());
const sign = ({ party }: TestNode, key: string, message: Uint8Array) =>
  party.sign({ key, message, fresh: false, timeoutMs: 10_000 }, forever());

/** Wraps a keyring so that its keys appear to have no format rules. */
function withoutFormatRules(keyring: Keyring): Keyring {
  const free = (entry: KeyEntry | undefined): KeyEntry | undefined => {
    if (entry === undefined) return undefined;
    const { allow: _rules, ...key } = entry.key;
    return { ...entry, key };
  };
  return new Proxy(keyring, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target);
      if (typeof value !== 'function') return value;
      const call = value.bind(target);
      const isOne = name === 'get' || name === 'byId';
      return isOne ? (id: string) => free(call(id) as KeyEntry | undefined) : call;
    },
  });
}

describe('a key restricted to SSH certificates for one user and at most eight hours', () => {
  let cluster: TestCluster;
  let ca: Uint8Array;
  beforeAll(async () => {
    const patchDeps = (name: string, deps: PartyServiceDeps): PartyServiceDeps =>
      name === 'node0' ? { ...deps, keyring: withoutFormatRules(deps.keyring) } : deps;
    cluster = await TestCluster.start(3, { patchDeps });
    const made = await create(cluster, 'ca', ['ssh-cert:principal=deploy,max=8h']);
    ca = fromHex(made.publicKey) ?? new Uint8Array();
    await keyEverywhere(cluster);
  });
  afterAll(() => cluster.stop());

  const certificate = (
    keyRequest: Partial<Parameters<typeof userCertificate>[0]> = {},
  ): Uint8Array =>
    userCertificate({
      ca,
      principals: ['deploy'],
      from: nowS() - 60,
      until: nowS() + 8 * HOUR,
      ...keyRequest,
    });

  it('signs such certificates for any requester', async () => {
    for (const [i, node] of cluster.nodes.entries()) {
      const signed = await sign(node, 'ca', certificate({ until: nowS() + 7 * HOUR + i }));
      expect(signed).toMatchObject({ cached: false, address: expect.stringContaining('ucxl://') });
    }
  });

  const others = (): Readonly<Record<string, Uint8Array>> => ({
    'a certificate for root': certificate({ principals: ['root'] }),
    'one for root as well': certificate({ principals: ['deploy', 'root'] }),
    'one for anybody': certificate({ principals: [] }),
    'one for a year': certificate({ until: nowS() + 365 * 24 * HOUR }),
    'one for eight hours of next year': certificate({
      from: nowS() + 365 * 24 * HOUR,
      until: nowS() + (365 * 24 + 8) * HOUR,
    }),
    'one for a key that anyone can use': certificate({
      key: ['ssh-ed25519-cert-v01@openssh.com', new Uint8Array(32)],
    }),
    'one that ends in 1970': certificate({ from: 0, until: 0 }),
    'a login': login(ca, 'deploy', new Uint8Array(32).fill(9)),
    'a plain message': utf8Bytes('hello'),
  });

  it('makes every other holder refuse anything else, even if the requester skips its checks', async () => {
    const [b, c] = [cluster.node(1).peerId, cluster.node(2).peerId];
    const refused = [b, c].map((peerId: PeerId) =>
      expect.objectContaining({ peerId, code: 'REFUSED_BY_POLICY', rule: 'form' }),
    );
    for (const [what, message] of Object.entries(others())) {
      const error = await sign(cluster.node(0), 'ca', message).then(
        () => undefined,
        (thrown: unknown) => thrown,
      );
      expect(error, what).toMatchObject({
        code: 'REFUSED_BY_POLICY',
        details: { rule: 'form', refused: expect.arrayContaining(refused) },
      });
    }
  });

  it('makes every other holder of an X.509 key enforce the certificate profile', async () => {
    await create(cluster, 'tls', ['x509:dns=*.lab,wildcard=no,max=90d,purpose=server']);
    await until('both keys everywhere', () =>
      cluster.nodes.every(({ party }) => party.keyCount === 2),
    );
    await sign(cluster.node(0), 'tls', leafCertificate({ extensions: [FOR_SERVERS] }));
    const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 512 });
    const crlIssuer = Buffer.from('30083006a204a4023000', 'hex');
    for (const [reason, changes] of Object.entries({
      '512 bits': { publicKey: publicKey.export({ type: 'spki', format: 'der' }) },
      'serial number': { serial: new Uint8Array(21).fill(1) },
      'distribution point': { extensions: [extension('2.5.29.31', crlIssuer)] },
      'could sign CRLs': { issuer: encodeName([['CN', 'WIKI.lab']]) },
      'not a valid DNS name': { extensions: [altNames([0x82, '-x.lab'])] },
      'wildcard name': { extensions: [altNames([0x82, '*.lab'])] },
    })) {
      const refused = [1, 2].map((i) =>
        expect.objectContaining({
          peerId: cluster.node(i).peerId,
          reason: expect.stringContaining(reason),
        }),
      );
      await expect(sign(cluster.node(0), 'tls', leafCertificate(changes))).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
        details: { refused: expect.arrayContaining(refused) },
      });
    }
  });

  it('reveals nothing about a refused message to members without a share', async () => {
    cluster.net.frames.length = 0;
    const secret = 'the door opens at nine';
    await sign(cluster.node(0), 'ca', utf8Bytes(secret)).catch(() => undefined);
    const gossip = () =>
      cluster.net.frames
        .filter(({ to }) => to === undefined)
        .map(({ body }) => Buffer.from(body).toString('latin1'));
    await until('both refusals are reported', () => {
      const receiversOf = gossip().join('').split('REFUSED_BY_POLICY').length - 1;
      return receiversOf >= 2;
    });
    expect(gossip().filter((body) => body.includes(secret))).toEqual([]);
  });

  it('refuses at once on a requester that checks the rules', async () => {
    for (const [what, message] of Object.entries(others())) {
      await expect(sign(cluster.node(1), 'ca', message), what).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
        details: { rule: 'form' },
      });
    }
  });
});

describe('a key for tokens whose requester skips its own checks', () => {
  let cluster: TestCluster;
  const hosts = (...indices: readonly number[]) => indices.map((i) => cluster.node(i).peerId);
  const createOn = (participants: readonly PeerId[], name: string, rule: string) =>
    cluster
      .node(1)
      .party.createKey(
        { name, suite: 'ed25519', threshold: 2, participants, allow: [rule] },
        forever(),
      );
  const RULE = 'jws:iss=lab,max=1h,claim=scope,claim=header:cty';
  beforeAll(async () => {
    const patchDeps = (name: string, deps: PartyServiceDeps): PartyServiceDeps =>
      name === 'node0' ? { ...deps, keyring: withoutFormatRules(deps.keyring) } : deps;
    cluster = await TestCluster.start(4, { patchDeps });
    await createOn(hosts(0, 1, 2), 'tokens', RULE);
    await keyEverywhere(cluster);
  });
  afterAll(() => cluster.stop());

  const exp = nowS() + 600;
  const request = (claims: string, header = '"alg":"EdDSA"') =>
    sign(cluster.node(0), 'tokens', encodeJws(`{${header}}`, `{"iss":"lab"${claims}}`));

  it('signs the listed claims, and each signer reports its share for the audit log', async () => {
    const header = '"alg":"Ed25519","kid":"a","typ":"JWT","cty":"b"';
    const { signers } = await request(`,"exp":${exp},"jti":"a1","scope":"read"`, header);
    const reporters = cluster.nodes.filter(({ events }) =>
      events.some(({ kind }) => kind === 'audit.contributed'),
    );
    expect(reporters.map(({ peerId }) => peerId).sort()).toEqual([...signers].sort());
  });

  it('the holders sign an exp with a fraction, which RFC 7519 allows', async () => {
    await expect(request(`,"exp":${exp}.5`)).resolves.toHaveProperty('signature');
  });

  const expectRefusal = async (signing: Promise<unknown>, reason: string): Promise<void> => {
    const error = await signing.catch((thrown: unknown) => thrown);
    const refused = hosts(1, 2).map((peerId) =>
      expect.objectContaining({ peerId, rule: 'form', reason: expect.stringContaining(reason) }),
    );
    expect(error).toBeInstanceOf(BzzzError);
    expect(error).toMatchObject({ details: { refused: expect.arrayContaining(refused) } });
  };

  it.each([
    ['', 'is unlimited'],
    [',"exp":0', 'in the future'],
    [',"exp":-1', 'in the future'],
    [',"exp":1', 'in the future'],
    [',"exp":-99999999999999999999', 'is unlimited'],
    [',"exp":18446744073709551616', 'is unlimited'],
    [`,"exp":${exp}000`, 'is unlimited'],
    [',"exp":0.5', 'in the future'],
    [`,"exp":"${exp}"`, 'is unlimited'],
    [',"exp":null', 'is unlimited'],
    [`,"exp":0,"exp":${exp}`, 'format raw'],
    [`,"exp":${exp},"Exp":0`, 'format raw'],
    [`,"exp":${exp},"aud":1`, 'format raw'],
    [`,"exp":${exp},"groups":["admin"]`, 'claim groups'],
    [`,"exp":${exp},"Scope":"admin"`, 'claim Scope'],
  ])('the other holders refuse the claims iss%s', (claims, reason) =>
    expectRefusal(request(claims), reason),
  );

  it.each([
    ['"alg":"none"', 'format raw'],
    ['"alg":"ES256"', 'format raw'],
    ['"alg":"none","alg":"EdDSA"', 'format raw'],
    ['"alg":"EdDSA","crit":["exp"]', 'format raw'],
    ['"alg":"EdDSA","b64":false', 'format raw'],
    ['"alg":"EdDSA","zip":"DEF"', 'format raw'],
    ...['jku', 'jwk', 'x5u', 'x5c'].map((name) => [`"alg":"EdDSA","${name}":""`, `header:${name}`]),
  ])('the other holders refuse the header %s', (header, reason) =>
    expectRefusal(request(`,"exp":${exp}`, header), reason),
  );

  it('refuses a rule that leaves the claims open, for a new key and in a change', async () => {
    const allow = ['jws:max=1h'];
    await expect(createOn(hosts(1, 2, 3), 'open', 'jws:max=1h')).rejects.toThrow('any other claim');
    await createOn(hosts(1, 2, 3), 'open', RULE);
    const changed = cluster.node(1).party.changeRules({ key: 'open', allow }, forever());
    await expect(changed).rejects.toThrow('any other claim');
  });
});

describe('logins and tokens', () => {
  const claims = (name: string): Uint8Array => {
    const part = (value: object): string =>
      Buffer.from(JSON.stringify(value)).toString('base64url');
    const payload = { iss: 'https://lab', aud: name, exp: nowS() + 60, jti: 'a1' };
    return utf8Bytes(`${part({ alg: 'EdDSA' })}.${part(payload)}`);
  };
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await TestCluster.start(4);
    const participants = [0, 1, 2].map((i) => cluster.node(i).peerId);
    for (const name of ['tokens', 'notes']) {
      const config = { name, suite: 'ed25519', threshold: 2, participants };
      await cluster.node(0).party.createKey(config, forever());
    }
    const { nodes } = cluster;
    await until('both keys everywhere', () => nodes.every(({ party }) => party.keyCount === 2));
  });
  afterAll(() => cluster.stop());

  const has =
    (signature: string) =>
    (bytes: Uint8Array): boolean =>
      toHex(bytes).includes(signature);
  /** Returns the hosts and DHT addresses that store the signature. */
  const storedAt = (signature: string): readonly string[] => [
    ...cluster.nodes.flatMap(({ name, disk }) =>
      [...disk.values()].some(has(signature)) ? [name] : [],
    ),
    ...[...cluster.records.byAddress].flatMap(([address, all]) =>
      [...all.values()].some(has(signature)) ? [address] : [],
    ),
  ];
  /** Returns the peers that were sent the signature. `undefined` stands for gossip. */
  const receiversOf = (signature: string): ReadonlySet<PeerId | undefined> =>
    new Set(cluster.net.frames.flatMap((one) => (has(signature)(one.body) ? [one.to] : [])));

  it('are signed again for each request, never stored and never sent to other members', async () => {
    const note = await sign(cluster.node(0), 'notes', utf8Bytes('hello'));
    await until('other signatures are kept', () => storedAt(note.signature).length > 3);
    const holders = [0, 1, 2].map((i) => cluster.node(i).peerId);
    const signatures = new Set<string>();
    for (const i of [0, 0, 1, 3]) {
      const signed = await sign(cluster.node(i), 'tokens', claims('ci')).catch(() => undefined);
      // Node 3 is neither a holder nor a requester.
      if (i === 3) expect(signed).toBeUndefined();
      if (signed === undefined) continue;
      expect(signed).toMatchObject({ address: null, cached: false });
      signatures.add(signed.signature);
    }
    expect(signatures.size).toBe(3);
    await new Promise((resolve) => setTimeout(resolve, 500));
    for (const signature of signatures) {
      expect(storedAt(signature)).toEqual([]);
      for (const peer of receiversOf(signature)) expect(holders).toContain(peer);
    }
  });

  it('stay private in an encoding that only a lenient verifier accepts', async () => {
    const header = Buffer.from('{"alg":"EdDSA","crit":["exp"]}').toString('base64url');
    const token = Buffer.from(claims('odd'))
      .toString()
      .replace(/^[^.]+/, header);
    expect(await sign(cluster.node(0), 'tokens', utf8Bytes(token))).toMatchObject({
      address: null,
    });
  });

  it('are resent to parties that missed the end of the session, but not to other members', async () => {
    const { signature, sessionId, signers } = await sign(cluster.node(0), 'tokens', claims('late'));
    const sid = sessionId as SessionId;
    const to = signers.find((peer) => peer !== cluster.node(0).peerId) as PeerId;
    const there = cluster.nodes.find(({ peerId }) => peerId === to) as TestNode;
    // Sign enough data to evict everything of the session except its result.
    for (let i = 0; i < 9; i++) await sign(there, 'notes', new Uint8Array(1_048_576).fill(i));
    const ask = (i: number): PeerId => {
      const { signer, peerId } = cluster.node(i);
      const request = { kind: 'commitRequest', boot: 1, counter: 1 } as const;
      const body = wire.message(sid, signMessage(sid, request, { clusterId, signer }));
      cluster.net.inject({ from: peerId, to, topic: TOPICS.message, body });
      return peerId;
    };
    cluster.net.frames.length = 0;
    const [outsider, holder] = [ask(3), ask(0)];
    await until('both have decided', () =>
      [outsider, holder].every((peer) =>
        cluster.net.frames.some(
          (one) => one.from === to && one.to === peer && one.topic === TOPICS.message,
        ),
      ),
    );
    expect([...receiversOf(signature)]).toEqual([holder]);
  });

  it('S3: complete if the requester dies, and are signed again when it returns', async () => {
    const requester = cluster.node(0);
    const others = [cluster.node(1), cluster.node(2)];
    const isIdle = () => others.every(({ party }) => party.runningSessions === 0);
    await until('earlier sessions have ended', isIdle);
    const release = cluster.holdSessions();
    // The client never gets a response.
    void sign(requester, 'tokens', claims('deploy')).catch(() => undefined);
    await until('both have joined', () => others.every(({ party }) => party.runningSessions === 1));
    const sid = requester.party.sessions.list().find(({ endedAt }) => !endedAt)?.sessionId ?? '';
    await cluster.kill(requester);
    release();
    await until('it is signed', () =>
      others.every(({ party }) => party.sessions.get(sid).state === 'completed'),
    );
    const before = cluster.records.byAddress.size;
    await cluster.boot(requester);
    const again = await sign(requester, 'tokens', claims('deploy'));
    expect(again).toMatchObject({ cached: false, address: null });
    expect(cluster.records.byAddress.size).toBe(before);
  });
});
