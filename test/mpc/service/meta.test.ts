/**
 * Tests `meta`, the requester's free-text note on a session: who receives it, who stores it and who
 * can write it.
 */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import type { PolicyInput } from '../../../src/mpc/policy/policy-program.ts';
import { openMeta, SIGNED_META_BYTES, signMeta } from '../../../src/mpc/sessions/meta.ts';
import { quietLogger } from '../../support/world.ts';
import {
  type ClusterOptions,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
} from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

const KEY = { name: 'pay', suite: 'ed25519', threshold: 3, parties: 3 };
const NOTE = 'ticket 7 from Zoë’s laptop';

async function start(setup: ClusterOptions = {}, key = {}): Promise<void> {
  cluster = await TestCluster.start(3, setup);
  await cluster.node(0).party.createKey({ ...KEY, ...key }, forever());
  await keyEverywhere(cluster);
}

const sign = (text: string, meta?: string) =>
  cluster
    .node(0)
    .party.sign({ key: 'pay', message: utf8Bytes(text), fresh: false, meta }, forever());

const metaOn = ({ party }: TestNode, sessionId: string): string | undefined =>
  party.sessions.get(sessionId).meta;

it('a note reaches every holder and its policy program, and survives a restart', async () => {
  const policyInputs: PolicyInput[] = [];
  await start({
    judge: () => async (question) => {
      policyInputs.push(question);
      return { ok: true };
    },
  });
  const { sessionId, requestId } = await sign('a', NOTE);
  expect(policyInputs.map(({ meta }) => meta)).toEqual([NOTE, NOTE, NOTE]);
  await cluster.kill(cluster.node(1));
  await cluster.boot(cluster.node(1));
  expect(cluster.nodes.map((node) => metaOn(node, sessionId))).toEqual([NOTE, NOTE, NOTE]);
  // The note is not part of the request id.
  expect(await sign('a', 'another')).toMatchObject({ cached: true, requestId });

  for (const none of [undefined, '']) {
    const plain = await sign(`without: ${none}`, none);
    expect(cluster.node(2).party.sessions.get(plain.sessionId)).not.toHaveProperty('meta');
    expect(policyInputs.at(-1)).not.toHaveProperty('meta');
  }
});

it('a note is stored by a holder whose policy program refuses because of it', async () => {
  await start({
    judge:
      (name) =>
      async ({ meta }) =>
        name === 'node1' && meta === NOTE ? { ok: false, reason: 'closed ticket' } : { ok: true },
  });
  await expect(sign('a', NOTE)).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
  const sessions = cluster.node(1).party.sessions.list();
  expect(sessions.find(({ kind }) => kind === 'sign')?.meta).toBe(NOTE);
});

it('a note is limited to one line of visible text and a maximum size in bytes', async () => {
  await start();
  const longest = 'é'.repeat(128);
  expect(metaOn(cluster.node(1), (await sign('a', longest)).sessionId)).toBe(longest);
  for (const bad of [`${longest}x`, 'a\nb', '\u001b[2J', 'a\u202eb', '\ud800']) {
    const refusal = {
      code: 'BAD_REQUEST',
      message: expect.stringMatching(/^meta (is \d+ bytes long|contains control)/),
    };
    await expect(sign('b', bad)).rejects.toMatchObject(refusal);
    const creating = cluster.node(0).party.createKey({ ...KEY, name: 'k', meta: bad }, forever());
    await expect(creating).rejects.toMatchObject(refusal);
  }
});

it('a note is accepted only if the requester signed it for this session', async () => {
  await start();
  const [requester, relay] = [cluster.node(0), cluster.node(1)];
  const proposalOf = async (text: string) =>
    requester.deps.sessions.find((await sign(text)).sessionId).signed;
  const [session, other] = [await proposalOf('a'), await proposalOf('b')];
  const open = (envelope: Uint8Array) => openMeta(envelope, session, quietLogger);
  expect(open(signMeta(NOTE, session, requester.signer))).toBe(NOTE);
  expect(signMeta('x'.repeat(256), session, requester.signer).length).toBeLessThan(
    SIGNED_META_BYTES,
  );
  const invalid = [
    signMeta(NOTE, session, relay.signer),
    signMeta(NOTE, other, requester.signer),
    signMeta('a\nb', session, requester.signer),
    signMeta('x'.repeat(257), session, requester.signer),
    new Uint8Array(9),
  ];
  expect(invalid.map(open)).toEqual(invalid.map(() => undefined));
});

it("a key generation's note reaches every party", async () => {
  await start({}, { meta: NOTE });
  const { sessionId } = cluster.node(0).party.key('pay');
  expect(cluster.nodes.map((node) => metaOn(node, sessionId))).toEqual([NOTE, NOTE, NOTE]);
  await sign('a');
});
