/**
 * Request batching for quorum reads, like that of etcd's ReadIndex: the reads that are waiting to ask
 * a peer for the heads of their addresses share one request.
 *
 * A read joins only a request that has not been sent. The response to an earlier one could lack a
 * write that was acknowledged just before the read began (invariant A12).
 * @module
 */
import type { PeerId, VersionId } from '../../../base/brands.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Direct } from '../../../base/ports.ts';
import {
  decodeListResponse,
  encodeListRequest,
  type ListRequest,
  type ListResponse,
  MAX_COPIES,
  MAX_HEADS,
  MAX_LIST_ADDRESSES,
  MAX_LIST_REQUEST_BYTES,
  TOPICS,
  type WithStatus,
} from '../sync/wire.ts';

export interface HeadRequestsDeps {
  readonly direct: Pick<Direct, 'request'>;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** The heads that a peer has at one address. */
export interface Heads extends WithStatus {
  readonly ids: readonly VersionId[];
}

interface Batch {
  /** The position of each address in the request. */
  readonly positions: Map<string, number>;
  bytes: number;
  readonly response: Promise<ListResponse>;
}

/** The encoded size of a request without its addresses, and of an address without its text. */
const OVERHEAD_BYTES = { request: 64, address: 3 };

export class HeadRequests {
  readonly #deps: HeadRequestsDeps;
  /** For each peer, the request that has not been sent yet. */
  readonly #open = new Map<PeerId, Batch>();
  #inFlight = 0;

  constructor(deps: HeadRequestsDeps) {
    this.#deps = deps;
  }

  /** @throws the errors of `Direct.request`; BAD_MESSAGE. */
  async latest(peer: PeerId, at: string): Promise<Heads> {
    const { positions, response } = this.#join(peer, at);
    const { ids, heads, status } = await response;
    const listed = positions.size === 1 ? ids : heads?.[positions.get(at) ?? 0];
    // If the peer has left out an address, a request of its own gets the heads or the error.
    if (listed) return { ids: listed.slice(0, MAX_HEADS), status };
    const alone = await this.#send(peer, { at });
    return { ids: alone.ids.slice(0, MAX_HEADS), status: alone.status };
  }

  /** Like `latest`, with the copies of retried writes. The peer must scan the address for those. */
  async withCopies(peer: PeerId, at: string): Promise<Heads> {
    const { ids, status } = await this.#send(peer, { at, copies: true });
    return { ids: ids.slice(0, MAX_HEADS + MAX_COPIES), status };
  }

  #join(peer: PeerId, at: string): Batch {
    const open = this.#open.get(peer);
    if (open?.positions.has(at)) return open;
    const bytes = OVERHEAD_BYTES.address + at.length;
    const fits =
      open !== undefined &&
      open.positions.size < MAX_LIST_ADDRESSES &&
      open.bytes + bytes <= MAX_LIST_REQUEST_BYTES;
    const batch = fits ? open : this.#begin(peer);
    batch.positions.set(at, batch.positions.size);
    batch.bytes += bytes;
    return batch;
  }

  #begin(peer: PeerId): Batch {
    const positions = new Map<string, number>();
    // A lone read does not wait. Reads that began together still share its request.
    const filled = this.#inFlight > 0 ? this.#deps.nextTurn() : Promise.resolve();
    const response = filled.then(() => {
      if (this.#open.get(peer) === batch) this.#open.delete(peer);
      const [at = '', ...others] = positions.keys();
      return this.#send(peer, others.length === 0 ? { at } : { addresses: [at, ...others] });
    });
    const batch = { positions, bytes: OVERHEAD_BYTES.request, response };
    this.#open.set(peer, batch);
    return batch;
  }

  async #send(peer: PeerId, fields: Partial<ListRequest>): Promise<ListResponse> {
    const body = encodeListRequest({ bytes: [], after: null, ...fields });
    this.#inFlight++;
    try {
      const { direct } = this.#deps;
      return decodeListResponse(
        await direct.request(peer, TOPICS.ids, body, LIMITS.directRequestMs),
      );
    } finally {
      this.#inFlight--;
    }
  }
}
