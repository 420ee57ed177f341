/** Tests that a relay cannot disable a safety check by dropping an unsigned field of a proposal. */
import { afterEach, describe, expect, it } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { type KeyState, keyStateWire } from '../../../src/mpc/changes/key-state-wire.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

async function start(): Promise<readonly [TestNode, TestNode, TestNode]> {
  cluster = await TestCluster.start(3);
  const key = { name: 'pay', suite: 'ed25519', threshold: 2, parties: 3 };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
  return [cluster.node(0), cluster.node(1), cluster.node(2)];
}

const sign = ({ party }: TestNode, requestedBy = 'token ci', signal = forever()) =>
  party.sign(
    { key: 'pay', message: utf8Bytes('m'), fresh: false, meta: 'ticket 7', requestedBy },
    signal,
  );

/** Removes a field from all proposals, whether sent or fetched, until the result is called. */
function omit(field: 'link'): () => void {
  let isOmitted = true;
  const strip = (bytes: Uint8Array): Uint8Array => {
    const { first, [field]: _, ...body } = wire.readPropose(bytes);
    return isOmitted ? wire.propose(body, first) : bytes;
  };
  for (const { deps } of cluster.nodes) {
    const request = deps.direct.request.bind(deps.direct);
    deps.direct.request = async (to, topic, body, ...rest) => {
      const response = await request(
        to,
        topic,
        topic === TOPICS.propose ? strip(body) : body,
        ...rest,
      );
      return topic === TOPICS.fetch ? strip(response) : response;
    };
  }
  return () => {
    isOmitted = false;
  };
}

/** Makes a host report another state of the key. */
function report({ deps }: TestNode, change: Partial<KeyState>): void {
  deps.direct.handle(TOPICS.keyState, async (_, body) =>
    keyStateWire.response({
      state: { ...keyStateWire.readRequest(body).state, ...change },
    }),
  );
}

const OTHER_HASH = 'ef'.repeat(32) as SessionId;

it('a refresh compares the configurations of the holders', async () => {
  const [a, b] = await start();
  report(b, { config: OTHER_HASH });
  await expect(a.party.changeKey({ key: 'pay' }, forever())).rejects.toThrow(
    'different configuration',
  );
});

describe('a proposal without a link', () => {
  it('is accepted at epoch 0, where no release sends one', async () => {
    const [a] = await start();
    omit('link');
    expect((await sign(a)).signers).toHaveLength(2);
  });

  it('is refused after a refresh', async () => {
    const [a, ...others] = await start();
    await a.party.changeKey({ key: 'pay' }, forever());
    await until('epoch 1', () => cluster.nodes.every(({ party }) => party.key('pay').epoch === 1));
    omit('link');
    const client = new AbortController();
    const signing = expect(sign(a, 'owner', client.signal)).rejects.toThrow();
    await until('both refusals', () =>
      others.every(({ log }) => log.some((line) => line.includes('which shares it uses'))),
    );
    client.abort();
    await signing;
  });
});
