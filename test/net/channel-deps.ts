/** The dependencies of the channels of a host that has no peers. */
import type { PeerId } from '../../src/base/brands.ts';
import type { ChannelsDeps } from '../../src/net/channels.ts';
import { systemClock, systemRandom } from '../../src/system/system.ts';
import { quietLogger } from '../support/world.ts';

export const loneChannelDeps = (self: PeerId): ChannelsDeps => ({
  self,
  boot: 1,
  clock: systemClock,
  random: systemRandom,
  log: quietLogger,
  gossip: { subscribe: () => {}, broadcast: async () => [] },
  direct: {
    request: () => Promise.reject(new Error('this host has no peers')),
    handle: () => {},
    onPeer: () => () => {},
    bootOf: () => undefined,
  },
  members: () => [self],
  nameOf: () => 'ann',
  clockOffsetMs: () => 0,
});
