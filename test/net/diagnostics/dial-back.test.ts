/** Tests which addresses a member can make another member dial. */
import { multiaddr } from '@multiformats/multiaddr';
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import type { DirectHandler } from '../../../src/base/ports.ts';
import { DialBack, type DialBackDeps } from '../../../src/net/diagnostics/dial-back.ts';
import { quietLogger, testClock, testSigner } from '../../support/world.ts';

/** Two hosts whose requests go straight to each other's handler. Dials are only recorded. */
async function pair(from: string, announced: readonly string[]) {
  const { peerId } = await testSigner('requester');
  const dialled: string[] = [];
  const clock = testClock();
  let serve: DirectHandler = async () => undefined;
  const network = {
    host: { getConnections: () => [{ direct: true, remoteAddr: multiaddr(from) }] },
    announcer: { latest: () => ({ announcement: { addrs: announced } }) },
    direct: {
      handle: (_topic: string, handler: DirectHandler) => {
        serve = handler;
      },
      request: async (_to: PeerId, _topic: string, body: Uint8Array) => serve(peerId, body),
    },
  } as unknown as DialBackDeps['network'];
  const dial: DialBackDeps['dial'] = async (address) => {
    dialled.push(address);
    return { address, reach: 'open' };
  };
  const gaps = async () => ['no-passphrase', 'of-a-later-release'] as never;
  const back = new DialBack({ network, clock, log: quietLogger, dial, gaps });
  return {
    ask: async () => (await back.request(peerId)).back,
    gaps: async () => (await back.request(peerId)).gaps,
    dialled,
    clock,
    serve: (b: Uint8Array) => serve(peerId, b),
  };
}

const OWN = '/ip4/10.0.0.7/tcp/4750';

it("dials only announced addresses that match the requester's IP address", async () => {
  const other = ['/ip4/10.0.0.8/tcp/22', '/ip4/169.254.0.1/tcp/80', '/dns4/elsewhere/tcp/80'];
  const { ask, dialled } = await pair('/ip4/10.0.0.7/tcp/50123', [...other, OWN]);
  expect(await ask()).toEqual({ address: OWN, reach: 'open' });
  expect(dialled).toEqual([OWN]);
  const nonMember = await pair('/ip4/10.0.0.9/tcp/50123', other);
  expect(await nonMember.ask()).toBeNull();
  expect(nonMember.dialled).toEqual([]);
});

it('never dials a DNS name, which could point anywhere', async () => {
  const name = '/dns4/requester.example/tcp/4750';
  const { ask, dialled } = await pair(name, [name]);
  expect(await ask()).toBeNull();
  expect(dialled).toEqual([]);
});

it('dials at most once in five seconds per requester', async () => {
  const { ask, dialled, clock } = await pair(OWN, [OWN]);
  await Promise.all(Array.from({ length: 100 }, ask));
  expect(dialled).toHaveLength(1);
  clock.advance(5_000);
  await ask();
  expect(dialled).toHaveLength(2);
});

it("returns the member's gaps that this release knows", async () => {
  expect(await (await pair(OWN, [OWN])).gaps()).toEqual(['no-passphrase']);
});

it('rejects a malformed request', async () => {
  const { serve } = await pair(OWN, [OWN]);
  await expect(serve(encode({ v: 9 }))).rejects.toThrow('dial-back request');
});
