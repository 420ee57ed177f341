/**
 * Tests how holders parse the messages that they are asked to sign, including preimages and format
 * rules.
 */
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { openPgpKey, userIdOf } from '../../../src/formats/files/openpgp-write.ts';
import { forever, TestCluster, until } from './cluster.ts';

describe('a request that includes the preimage of its message', () => {
  const preimage = utf8Bytes('Origin: lab\nSuite: stable\n');
  const message = sha256(preimage);
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await TestCluster.start(3);
    const config = { suite: 'ed25519', threshold: 2, parties: 3 } as const;
    await cluster.node(0).party.createKey({ name: 'repo', ...config }, forever());
  });
  afterAll(() => cluster.stop());

  it('is described in the events of its signers', async () => {
    const request = { key: 'repo', message, shown: preimage, fresh: false };
    const { signers } = await cluster.node(0).party.sign(request, forever());
    // Each host's events record what was signed.
    for (const { name, events } of cluster.nodes.filter(({ peerId }) => signers.includes(peerId))) {
      await until(`${name} has it in its events`, () =>
        events.some(({ kind, data }) => kind === 'session.completed' && 'what' in data),
      );
    }
    // Events must stay small: a daemon keeps thousands, and a message can list thousands of names.
    // The `audit.*` events are not kept.
    const details = cluster.nodes.flatMap(({ events }) =>
      events.flatMap(({ kind, data }) => (kind.startsWith('audit.') ? [] : (data.what ?? []))),
    );
    for (const what of details) expect(Object.keys(what)).toEqual(['form', 'text']);
  });

  it('limits the preimage to 1 MiB and the message to the length of a digest', async () => {
    const ask = (length: number, beside: number) =>
      cluster.node(0).party.sign(
        {
          key: 'repo',
          message: new Uint8Array(length),
          shown: new Uint8Array(beside),
          fresh: false,
          timeoutMs: 60_000,
        },
        forever(),
      );
    const tooLarge = { code: 'TOO_LARGE' };
    await expect(ask(32, 1_048_577)).rejects.toMatchObject(tooLarge);
    await expect(ask(1_048_576, 4_097)).rejects.toMatchObject(tooLarge);
    expect((await ask(4_096, 1_048_576)).signature).toHaveLength(128);
  });
});

describe('a key with format rules', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await TestCluster.start(4);
  });
  afterAll(() => cluster.stop());

  const make = (name: string, allow: readonly string[]) =>
    cluster.node(0).party.createKey(
      {
        name,
        suite: 'ed25519',
        threshold: 2,
        allow,
        parties: 3,
      },
      forever(),
    );
  const sign = (i: number, key: string) =>
    cluster
      .node(i)
      .party.sign({ key, message: utf8Bytes(key), fresh: false, timeoutMs: 15_000 }, forever());

  it('certifies only the OpenPGP user id of its own export', async () => {
    const { publicKey } = await make('pgp', ['openpgp']);
    const certify = (userId: string) => {
      const { preimage } = openPgpKey(Buffer.from(publicKey, 'hex'), userId);
      const message = createHash('sha512').update(preimage).digest();
      return cluster
        .node(0)
        .party.sign({ key: 'pgp', message, shown: preimage, fresh: false }, forever());
    };
    await expect(certify('Ada <ada@bank.example>')).rejects.toThrow(
      'the user ID must be pgp <pgp@',
    );
    await expect(certify(userIdOf('pgp', 'lab'))).resolves.toMatchObject({ cached: false });
  });

  it('sends holders the required preimage', async () => {
    await make('mini', ['minisign']);
    const ask = (message: Uint8Array, preimage?: Uint8Array) =>
      cluster.node(0).party.sign(
        {
          key: 'mini',
          message,
          fresh: false,
          timeoutMs: 15_000,
          ...(preimage && { shown: preimage }),
        },
        forever(),
      );
    const hash = new Uint8Array(64).fill(7);
    const signature = Buffer.from((await ask(hash)).signature, 'hex');
    const comment = Buffer.concat([signature, Buffer.from('file:app')]);
    await expect(ask(comment, hash)).resolves.toMatchObject({ cached: false });
  });

  it('allows at most one of the formats that cannot be told apart', async () => {
    await expect(make('both', ['raw', 'minisign'])).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    const many = Array.from({ length: 17 }, (_, i) => `ssh-sig:namespace=${i}`);
    await expect(make('many', many)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });

  it('rejects a format that its suite cannot sign', async () => {
    const keyRequest = {
      name: 'p',
      suite: 'p256',
      threshold: 2,
      parties: 3,
      allow: ['ssh'],
    } as const;
    await expect(cluster.node(0).party.createKey(keyRequest, forever())).rejects.toThrow(
      'p256 keys do not support the ssh format',
    );
  });

  it('signs any bytes as raw if no other format exists for its suite', async () => {
    const { party } = cluster.node(0);
    const keyRequest = { suite: 'secp256k1-tr', threshold: 2, parties: 3, allow: ['raw'] } as const;
    await party.createKey({ name: 'coins', ...keyRequest }, forever());
    const message = utf8Bytes('SSHSIG'.padEnd(32));
    const signing = party.sign({ key: 'coins', message, fresh: false }, forever());
    await expect(signing).resolves.toMatchObject({ cached: false });
  });

  it('gets new rules by consent, even while a request is running', async () => {
    await make('late', ['raw']);
    const { party } = cluster.node(0);
    const release = cluster.holdSessions();
    const signing = sign(0, 'late').then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    await until('a holder has joined', () =>
      cluster.nodes.slice(1).some((one) => one.party.runningSessions > 0),
    );
    const changed = await party.changeRules({ key: 'late', allow: ['ssh-sig'] }, forever());
    expect(changed.allow).toEqual(['ssh-sig']);
    await until('the holders have left', () =>
      cluster.nodes.slice(1).every((one) => one.party.runningSessions === 0),
    );
    release();
    expect(await signing).toMatchObject({ code: 'REFUSED_BY_POLICY' });
    const left = cluster.nodes.slice(1).flatMap((one) => one.party.sessions.list());
    expect(
      left.some(({ key, error }) => key === 'late' && error?.code === 'REFUSED_BY_POLICY'),
    ).toBe(true);
    await party.changeRules({ key: 'late', allow: null }, forever());
    expect(party.key('late').allow).toBeUndefined();
    expect((await sign(0, 'late')).signers).toHaveLength(2);
  });
});
