/** Tests that anti-entropy makes progress when a peer hangs or lies during a sync. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import type { DirectHandler } from '../../../src/base/ports.ts';
import {
  decodeFeedRequest,
  decodeListRequest,
  encodeFeedPage,
  encodeListResponse,
  MAX_IDS,
  TOPICS,
} from '../../../src/ucxl/versions/sync/wire.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

const yields = async (count = 50): Promise<void> => {
  for (let n = 0; n < count; n++) await new Promise(setImmediate);
};

/** Three hosts, each with one version that the others do not have. */
async function partitioned(isEnabled?: () => boolean) {
  const lan = new TestLan();
  lans.push(lan);
  lan.latency = () => new Promise((done) => setImmediate(done));
  const host = await lan.add('host', isEnabled && { isEnabled });
  const [liar, honest] = [await lan.add('liar'), await lan.add('honest')];
  lan.cut = () => true;
  for (const one of lan.hosts) await putText(one, one.name, { at: `${PAGE}/${one.name}` });
  lan.cut = () => false;
  const follow = (other: TestHost) => host.exchange.antiEntropy.sync(other.signer.peerId);
  return { lan, host, liar, honest, follow };
}

const INCARNATION = 'ab'.repeat(16);

/** A feed that repeats known ids and never reaches its end. */
const endless = async ({ store }: TestHost): Promise<() => DirectHandler> => {
  const ids = (await store.page(0, 1)).ids;
  return () => async (_, body) => {
    const { from } = decodeFeedRequest(body);
    return encodeFeedPage({ life: INCARNATION, from, end: 1e9, hash: new Uint8Array(32), ids });
  };
};

const lans: TestLan[] = [];
afterEach(() => {
  // Cut the network, so that an endless sync does not outlive its test.
  for (const lan of lans.splice(0)) lan.cut = () => true;
});

describe('the sync with a member whose feed never ends', () => {
  it('is aborted after a minute, and the next member is served', async () => {
    const { lan, host, liar, honest, follow } = await partitioned();
    lan.override(liar, TOPICS.feed, await endless(host));
    const lost = follow(liar);
    await yields(1);
    const pulls = [follow(honest), follow(liar), follow(liar)];
    expect(pulls[2]).toBe(pulls[1]);
    await yields();
    expect(host.store.end).toBe(1);
    lan.clock.advance(60_000);
    await expect(lost).rejects.toMatchObject({ code: 'TIMEOUT' });
    await pulls[0];
    expect(host.store.end).toBe(2);
    const stopped = expect(pulls[1]).rejects.toMatchObject({ code: 'DRAINING' });
    await yields();
    await host.exchange.stop();
    await stopped;
  });

  it('is aborted when the operator turns replication off', async () => {
    const isEnabled = vi.fn(() => true);
    const { lan, host, liar, follow } = await partitioned(isEnabled);
    lan.override(liar, TOPICS.feed, await endless(host));
    const lost = follow(liar);
    await yields();
    isEnabled.mockReturnValue(false);
    await expect(lost).rejects.toMatchObject({ code: 'BUSY' });
  });
});

it('a member that never responds does not block shutdown', async () => {
  const { lan, host, liar, follow } = await partitioned();
  lan.override(liar, TOPICS.feed, () => () => new Promise(() => {}));
  const lost = expect(follow(liar)).rejects.toMatchObject({ code: 'DRAINING' });
  await yields();
  await host.exchange.stop();
  await lost;
});

describe('a sync is aborted if a response goes back', () => {
  it('to the start of the feed', async () => {
    const { lan, host, liar, follow } = await partitioned();
    const ids = (await host.store.page(0, 1)).ids;
    let incarnations = 0;
    lan.override(liar, TOPICS.feed, () => async () => {
      const incarnation = `${incarnations++}`.padStart(32, '0');
      return encodeFeedPage({
        life: incarnation,
        from: 0,
        end: 1e9,
        hash: new Uint8Array(32),
        ids,
      });
    });
    await expect(follow(liar)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });

  it('to ids that were already listed', async () => {
    const { lan, host, liar, follow } = await partitioned();
    const [id] = (await host.store.page(0, 1)).ids;
    const ids = Array.from({ length: MAX_IDS }, () => id as VersionId);
    lan.override(liar, TOPICS.ids, (honest) => async (from, body) => {
      const isForDigests = decodeListRequest(body).bytes.length === 0;
      return isForDigests
        ? honest(from, body)
        : encodeListResponse({ sums: new Map(), ids, status: { epoch: 0, members: 0, voters: 0 } });
    });
    await follow(liar);
    lan.cut = () => true;
    await putText(host, 'more');
    lan.cut = () => false;
    await expect(follow(liar)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });
});
