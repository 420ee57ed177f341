/**
 * Tests signing messages above 1 MiB in a cluster: which hosts receive the message, which sign it,
 * and that all delete it afterwards.
 */
import { verify } from 'node:crypto';
import { afterEach, describe, expect, it } from 'vitest';
import { fromHex, sha256, toHex } from '../../../src/base/bytes.ts';
import type { SignResponse } from '../../../src/mpc/api/responses.ts';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import { inParts, randomContent } from '../../dht/blocks-support.ts';
import {
  type ClusterOptions,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

const MIB = 1_048_576;
const message = randomContent('a large message', 3 * MIB + 17);

let cluster: TestCluster;
afterEach(() => cluster.stop());

async function keyOf(
  hosts: number,
  threshold: number,
  holders: readonly number[],
  more: ClusterOptions = {},
): Promise<void> {
  cluster = await TestCluster.start(hosts, more);
  const participants = holders.map((i) => cluster.node(i).peerId);
  const requesters = cluster.nodes.map(({ peerId }) => peerId);
  await cluster
    .node(holders[0] ?? 0)
    .party.createKey(
      { name: 'files', suite: 'ed25519', threshold, participants, requesters },
      forever(),
    );
  await keyEverywhere(cluster);
}

const ask = (i: number, bytes = message, more: { fresh?: boolean; timeoutMs?: number } = {}) =>
  cluster
    .node(i)
    .party.sign({ key: 'files', message: inParts(bytes), fresh: false, ...more }, forever());

function expectSigned({ signature, messageHash }: SignResponse, bytes = message): void {
  const pem = publicPem('ed25519', cluster.node(0).deps.keyring.get('files').key.groupKey);
  expect(verify(null, bytes, pem, fromHex(signature) ?? new Uint8Array())).toBe(true);
  expect(messageHash).toBe(toHex(sha256(bytes)));
}

const nothingLeft = (): Promise<void> =>
  until('all spools are empty', () =>
    cluster.nodes.every(({ peerId }) => cluster.spools.usedBytes(peerId) === 0),
  );

/** Returns the hosts that fetched blocks of the message. */
const receivers = () =>
  cluster.nodes.flatMap(({ peerId }, i) =>
    cluster.spools.fetched.some(({ to }) => to === peerId) ? [i] : [],
  );

describe('a message above 1 MiB', () => {
  it('is signed and then deleted, and a repeated request gets the same signature', async () => {
    await keyOf(3, 2, [0, 1, 2]);
    const first = await ask(0);
    expectSigned(first);
    expect(first).toMatchObject({ cached: false, attempts: 1 });
    await nothingLeft();
    const again = await ask(0);
    expect(again).toMatchObject({ signature: first.signature, cached: true });
    await nothingLeft();
  });

  it('is sent only to the signers and one spare holder', async () => {
    await keyOf(6, 2, [0, 1, 2, 3, 4]);
    expectSigned(await ask(0));
    expect(receivers()).toHaveLength(2);
    await nothingLeft();
    // The other holders lack the message, so they cannot verify the signature.
    const isOver = ({ party }: TestNode): boolean =>
      party.sessions.list().some(({ kind, state }) => kind === 'sign' && state === 'completed');
    await until('all hosts know that it ended', () => cluster.nodes.every(isOver));
  });

  it('is signed for a host that holds no share', async () => {
    await keyOf(4, 2, [0, 1, 2]);
    expectSigned(await ask(3));
    expect(receivers()).not.toContain(3);
    await nothingLeft();
  });

  it('is signed even if a holder dies while fetching it (S3)', async () => {
    await keyOf(4, 2, [0, 1, 2, 3]);
    let dead: number | undefined;
    cluster.spools.piece = async (to, _from, index) => {
      const i = cluster.nodes.findIndex(({ peerId }) => peerId === to);
      if (dead === undefined && index === 3) {
        dead = i;
        await cluster.kill(cluster.node(i));
      }
    };
    const signed = await ask(0);
    expectSigned(signed);
    expect(signed.signers).not.toContain(cluster.node(dead ?? 0).peerId);
  });

  it('is deleted everywhere if the requester dies before enough holders have it', async () => {
    await keyOf(3, 2, [0, 1, 2]);
    let chunks = 0;
    cluster.spools.piece = async () => {
      if (++chunks === 5) await cluster.kill(cluster.node(0));
    };
    ask(0).catch(() => {});
    await until('the requester is dead', () => !cluster.node(0).up);
    await nothingLeft();
  });

  it('is signed without its requester once the signers have it (S3)', async () => {
    await keyOf(4, 2, [0, 1, 2]);
    const requester = cluster.node(3);
    const done = ask(3);
    done.catch(() => {});
    await until('a session runs', () => cluster.node(0).party.runningSessions > 0);
    await cluster.kill(requester);
    await until('the others complete it', () =>
      [0, 1].some((i) =>
        cluster
          .node(i)
          .party.sessions.list()
          .some(({ kind, state }) => {
            return kind === 'sign' && state === 'completed';
          }),
      ),
    );
    await nothingLeft();
  });
});

it('is signed by the new holders if the key is reshared meanwhile', async () => {
  await keyOf(5, 2, [0, 1, 2]);
  const begun = Promise.withResolvers<void>();
  const held = Promise.withResolvers<void>();
  cluster.spools.piece = () => {
    begun.resolve();
    return held.promise;
  };
  const done = ask(0);
  await begun.promise;
  const participants = [0, 3, 4].map((i) => cluster.node(i).peerId);
  await cluster.node(0).party.changeKey({ key: 'files', threshold: 2, participants }, forever());
  held.resolve();
  const signed = await done;
  expectSigned(signed);
  await nothingLeft();
});

describe('a message above 1 MiB is refused', () => {
  it('by each holder if it is actually short, which would bypass format detection', async () => {
    await keyOf(3, 2, [0, 1, 2]);
    await expect(ask(0, randomContent('a hash', 64))).rejects.toMatchObject({
      code: 'BAD_MESSAGE',
    });
    await nothingLeft();
  });

  it('if the spool is full on the requester or the holders', async () => {
    await keyOf(3, 2, [0, 1, 2], { spoolBytes: 4 * MIB });
    const held = Promise.withResolvers<void>();
    cluster.spools.piece = () => held.promise;
    const first = ask(0);
    await until('the message is here', () => {
      return cluster.spools.usedBytes(cluster.node(1).peerId) === message.length;
    });
    const other = randomContent('another one', 2 * MIB);
    await expect(ask(0, other)).rejects.toMatchObject({ code: 'BUSY' });
    await expect(ask(1, other)).rejects.toMatchObject({ code: 'BUSY' });
    held.resolve();
    expectSigned(await first);
    await nothingLeft();
    expectSigned(await ask(1, other), other);
  });

  it('by a key with a lower limit, another suite or a rule that forbids it', async () => {
    await keyOf(3, 2, [0, 1, 2]);
    const all = cluster.nodes.map(({ peerId }) => peerId);
    const config = { threshold: 2, participants: all };
    const { party } = cluster.node(0);
    await party.createKey(
      { name: 'short', suite: 'ed25519', limits: { messageBytes: MIB }, ...config },
      forever(),
    );
    await party.createKey({ name: 'coins', suite: 'secp256k1-tr', ...config }, forever());
    await party.createKey({ name: 'raw', suite: 'ed25519', allow: ['raw'], ...config }, forever());
    const requestSignature = (key: string, bytes = message) =>
      party.sign({ key, message: inParts(bytes), fresh: false }, forever());
    // A message too large to parse is still not allowed as `raw` if it looks like another format.
    const like = new Uint8Array(Buffer.concat([Buffer.from('SSHSIG'), message]));
    await expect(requestSignature('raw', like)).rejects.toMatchObject({
      details: { rule: 'form' },
    });
    expect((await requestSignature('raw')).cached).toBe(false);
    await party.createKey({ name: 'ssh', suite: 'ed25519', allow: ['ssh'], ...config }, forever());
    // biome-ignore lint/correctness/useYield: nobody may read from it.
    const unread = async function* (): AsyncGenerator<Uint8Array> {
      throw new Error('it was read');
    };
    for (const key of ['short', 'ssh']) {
      const request = { key, message: unread(), fresh: false };
      await expect(party.sign(request, forever())).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
      });
    }
    await expect(requestSignature('coins')).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
    await nothingLeft();
  });
});
