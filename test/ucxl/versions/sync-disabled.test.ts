/** Tests a host whose operator has turned version replication off. */
import { expect, it } from 'vitest';
import { PAGE, putText, TestLan } from './support.ts';

it('sends and receives nothing while disabled, and converges promptly when enabled', async () => {
  const lan = new TestLan();
  let isEnabled = false;
  const closed = await lan.add('closed', { isEnabled: () => isEnabled });
  const others = [await lan.add('a'), await lan.add('b')];
  for (let n = 0; n < 3; n++) {
    const { ack, holders } = await putText(closed, `here ${n}`, { at: `${PAGE}/${n}` });
    expect([ack, holders]).toEqual(['local', [closed.signer.peerId]]);
  }
  expect((await putText(others[0]!, 'there')).ack).toBe('quorum');
  await closed.exchange.antiEntropy.sync(others[0]!.signer.peerId);
  const followed = others[0]!.exchange.antiEntropy.sync(closed.signer.peerId);
  await expect(followed).rejects.toMatchObject({ code: 'BUSY' });
  const ends = () => [closed, ...others].map(({ store }) => store.end);
  expect(ends()).toEqual([3, 1, 1]);

  isEnabled = true;
  closed.exchange.resume();
  // Much shorter than the one-minute anti-entropy interval.
  for (let ms = 0; ms < 2_000; ms += 10) {
    lan.clock.advance(10);
    await new Promise(setImmediate);
  }
  expect(ends()).toEqual([4, 4, 4]);
});

it('does not push writes at local-only addresses, but peers pull them later', async () => {
  const lan = new TestLan();
  const half = await lan.add('half', { isEnabled: (at) => at === undefined || at === PAGE });
  const other = await lan.add('other');
  expect((await putText(half, 'for all')).ack).toBe('quorum');
  expect((await putText(half, 'for later', { at: `${PAGE}/2` })).ack).toBe('local');
  expect(other.store.end).toBe(1);
  await lan.syncAll();
  expect(other.store.end).toBe(2);
});

it.each([{}, { ifVersion: 0 }])(
  'a write finishes on the network if replication is turned off meanwhile (%o)',
  async (options) => {
    const lan = new TestLan();
    let isEnabled = true;
    const host = await lan.add('host', { isEnabled: () => isEnabled });
    await lan.add('a');
    await lan.add('b');
    await lan.syncAll();
    const written = putText(host, 'text', { ...options, require: 'quorum' });
    isEnabled = false;
    expect((await written).holders).toHaveLength(3);
  },
);

it('a local write does not wait for peers if replication is turned on meanwhile', async () => {
  const lan = new TestLan();
  const [host, other] = [await lan.add('host'), await lan.add('other')];
  const arrived = new Promise((resolve) => other.store.onAdded(resolve));
  const { ack, version } = await putText(host, 'text', { isReplicated: false });
  expect(ack).toBe('local');
  expect(await arrived).toMatchObject({ id: version.id });
});
