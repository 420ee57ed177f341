/** Inspects the session messages of an in-process cluster. */
import { readPlain } from '../../../src/base/plain-cbor.ts';
import { decodeFrame, isChannelFrame } from '../../../src/mpc/runtime/channel-wire.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { TestCluster, TestNode } from './cluster.ts';

/** The kinds of the session messages since the last call, and the credentials of the hellos. */
export function takeTraffic(
  { net }: TestCluster,
  from?: TestNode,
  to?: TestNode,
): readonly string[] {
  return net.frames
    .splice(0)
    .filter(({ topic }) => topic === TOPICS.message)
    .filter((one) => (from?.peerId ?? one.from) === one.from && (to?.peerId ?? one.to) === one.to)
    .map(({ body }) => {
      const { envelope } = wire.readMessage(body);
      if (!isChannelFrame(envelope))
        return (readPlain(envelope) as { kind?: string } | undefined)?.kind ?? 'signing';
      const frame = decodeFrame(envelope);
      return frame.type === 'hello' ? `hello ${frame.credential}` : frame.type;
    });
}

/** The packets that should have gone through the channel. */
export const exposedIn = (traffic: readonly string[]) =>
  traffic.filter((kind) => ['round1', 'echo', 'round2', 'delta', 'sigma'].includes(kind));
