/**
 * Reachability check in the style of libp2p's AutoNAT. This host asks a member to dial it back,
 * which shows whether a firewall blocks inbound connections. The member dials only addresses that
 * the requester has announced, and only those with the IP address that the requester is connected
 * from. It therefore cannot be made to dial a third party. Only `bzzz doctor` sends the
 * request, so the response also carries the member's gaps in the production checklist.
 *
 * ```
 * request   {v}
 * response  {dialled: {address, reach} | null, gaps?}    null: no announced address has that IP
 * ```
 * @module
 */

import { peerIdFromString } from '@libp2p/peer-id';
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { field, wireObject } from '../../base/codec.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import type { Network } from '../network.ts';
import { bestOf, dial } from './dial.ts';
import { type DialResult, HOST_GAPS, type HostGap, type MemberFacts, REACHES } from './types.ts';

export const requestSchema = wireObject({ v: z.literal(1) });
export const responseSchema = wireObject({
  dialled: wireObject({ address: field.text(256), reach: z.enum(REACHES) }).nullable(),
  /** A later release may know more gaps. */
  gaps: z.array(field.text(32)).max(16).exactOptional(),
});

const MESSAGE_BYTES = 512;
const DIAL_BACK = rpc(
  'dial/back',
  messageCodec('dial-back request', requestSchema, MESSAGE_BYTES),
  messageCodec('dial-back response', responseSchema, MESSAGE_BYTES),
);
const DIAL_MS = 3_000;
const RESPONSE_MS = 5_000;
/** Repeated requests from a member within this time get the cached response. */
const CACHE_MS = 5_000;
/** The most addresses dialled for one request. */
const MAX_ADDRESSES = 2;

export interface DialBackDeps {
  readonly network: {
    readonly host: Pick<Network['host'], 'getConnections'>;
    readonly direct: Pick<Network['direct'], 'handle' | 'request'>;
    readonly announcer: Pick<Network['announcer'], 'latest'>;
  };
  readonly clock: Clock;
  readonly log: Logger;
  /** Checks this host. */
  readonly gaps: () => Promise<readonly HostGap[]>;
  /** Replaces the real dial in tests. */
  readonly dial?: typeof dial;
}

/** Client and server of the dial-back protocol. */
export class DialBack {
  readonly #deps: DialBackDeps;
  readonly #responses = new Map<
    PeerId,
    { readonly at: number; readonly result: Promise<DialResult | null> }
  >();

  constructor(deps: DialBackDeps) {
    this.#deps = deps;
    DIAL_BACK.handle(deps.network.direct, async (from) => ({
      dialled: await this.#dialCached(from),
      gaps: [...(await deps.gaps())],
    }));
  }

  /**
   * Asks a member to dial this host.
   * @returns null in `back` if the member has no address to dial, or does not respond.
   */
  async request(peer: PeerId): Promise<Pick<MemberFacts, 'back' | 'gaps'>> {
    const { network, log } = this.#deps;
    try {
      const { dialled, gaps } = await DIAL_BACK.call(network.direct, peer, { v: 1 }, RESPONSE_MS);
      return {
        back: dialled,
        ...(gaps && { gaps: HOST_GAPS.filter((gap) => gaps.includes(gap)) }),
      };
    } catch (thrown) {
      log.debug({ peer, error: String(thrown) }, 'dial-back request failed');
      return { back: null };
    }
  }

  #dialCached(from: PeerId): Promise<DialResult | null> {
    const now = this.#deps.clock.now();
    for (const [peer, { at }] of this.#responses)
      if (now - at >= CACHE_MS) this.#responses.delete(peer);
    const entry = this.#responses.getOrInsertComputed(from, () => ({
      at: now,
      result: this.#dial(from),
    }));
    return entry.result;
  }

  async #dial(peer: PeerId): Promise<DialResult | null> {
    const { network, dial: reach = dial } = this.#deps;
    const open = network.host.getConnections(peerIdFromString(peer));
    const hosts = new Set(open.filter((c) => c.direct).map((c) => hostOf(c.remoteAddr.toString())));
    const announced = network.announcer.latest(peer)?.announcement.addrs ?? [];
    // Skip DNS names, because the owner of a name can point it at any host.
    const numeric = announced.filter((addr) => /^\/ip[46]\//.test(addr));
    const own = numeric.filter((addr) => hosts.has(hostOf(addr))).slice(0, MAX_ADDRESSES);
    return bestOf(await Promise.all(own.map((addr) => reach(addr, DIAL_MS))));
  }
}

const hostOf = (addr: string): string => addr.split('/')[2] ?? '';
