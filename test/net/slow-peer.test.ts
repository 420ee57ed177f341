/** Tests that real nodes measure their requests, and report a slow member until it recovers. */
import { afterEach, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { networkWarnings } from '../../src/net/warnings.ts';
import { bootstrapPeerOf, genesisOf, meshed, sleep, TestNetwork, until } from './support.ts';
import { DATA } from './topics.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben', 'cyd']);
afterEach(() => lab.close());

it('names a member that answers pings but completes requests late, until it recovers', async () => {
  const ada = await lab.start('ada', chain);
  const bootstrapPeers = [bootstrapPeerOf(ada)];
  const ben = await lab.start('ben', chain, { bootstrapPeers });
  const cyd = await lab.start('cyd', chain, { bootstrapPeers });
  await until('connected', () => meshed([ada, ben, cyd]));
  let delayMs = 1_500;
  ben.network.direct.handle(DATA, () => sleep(delayMs).then(() => undefined));
  cyd.network.direct.handle(DATA, async () => undefined);
  const { direct, slowPeers } = ada.network;
  const warnings = () => networkWarnings(ada.network).filter(({ id }) => id === 'slow-host');
  const requests: Promise<unknown>[] = [];
  const requestUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      for (const { peerId } of [ben, cyd])
        requests.push(direct.request(peerId, DATA, Uint8Array.of(0)));
      await sleep(250);
    }
  };

  await requestUntil(() => slowPeers.isSlow(ben.peerId));
  expect(warnings()).toEqual([]);
  await requestUntil(() => warnings().length > 0);
  expect(warnings().map(sentenceOf)).toEqual([
    expect.stringMatching(/^ben is slow: requests take \d+ ms there .*; run `bzzz doctor` on ben/),
  ]);

  direct.reset(ben.peerId, new BzzzError('TOO_LARGE', 'the inbox is full'));
  await until('reconnected', () => meshed([ada, ben, cyd]));
  expect(slowPeers.isSlow(ben.peerId)).toBe(true);

  delayMs = 0;
  await requestUntil(() => warnings().length === 0);
  await Promise.all(requests);
}, 60_000);
