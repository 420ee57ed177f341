/** Generates random requests of every kind. Each request validates its own response. */
import { createHash, randomBytes } from 'node:crypto';
import { BzzzError } from '../../src/base/errors.ts';
import { pickWeighted, type Rng } from '../../test/sim/random.ts';
import type { TestNode } from '../../test/support/cluster.ts';
import { isValid } from '../../test/support/load/clients.ts';

export interface Request {
  readonly kind: string;
  /**
   * Sends the request to one host.
   * @param isRetry whether this is a retry, so that another host may already have executed it.
   * @throws the host's error, or an Error if the response is wrong.
   */
  readonly send: (node: TestNode, timeoutMs: number, isRetry: boolean) => Promise<void>;
}

export interface SoakKey {
  readonly name: string;
  /** Hex-encoded. */
  readonly publicKey: string;
}

/** The number of stored records that are remembered for reading back. */
const MAX_REMEMBERED = 500;
const SMALL = [16, 4_096] as const;
/** Content above 32 KiB is split into blocks. */
const LARGE = [40_000, 120_000] as const;

const sha256 = (hex: string): string => createHash('sha256').update(hex).digest('hex');
const hexOf = (bytes: number): string => randomBytes(bytes).toString('hex');

/**
 * Checks that an earlier attempt has created a key.
 * @throws BUSY if that attempt may still be running, so that the client tries again.
 */
async function requireKey(node: TestNode, name: string, timeoutMs: number): Promise<void> {
  try {
    await node.control(timeoutMs).call('GET', `/v1/keys/${name}`);
  } catch (thrown) {
    if (!(thrown instanceof BzzzError) || thrown.code !== 'NOT_FOUND') throw thrown;
    throw new BzzzError('BUSY', `key ${name} is still being generated`);
  }
}

/** Generates requests in fixed proportions. */
export class Requests {
  readonly #rng: Rng;
  readonly #key: SoakKey;
  readonly #stored: { readonly address: string; readonly hash: string }[] = [];
  #serial = 0;
  /** Whether the requests include key generations. */
  createsKeys = true;

  constructor(rng: Rng, key: SoakKey) {
    this.#rng = rng;
    this.#key = key;
  }

  next(): Request {
    const make = pickWeighted(this.#rng, [
      [() => this.#sign(), 40],
      [() => this.#get(), 30],
      [() => this.#put(), 15],
      [() => this.#status(), 14.7],
      [() => this.#create(), this.createsKeys ? 0.3 : 0],
    ]);
    return make();
  }

  #sign(): Request {
    const { name: key, publicKey } = this.#key;
    const message = hexOf(32);
    return {
      kind: 'sign',
      send: async (node, timeoutMs) => {
        const { signature } = await node.post<{ signature: string }>(
          '/v1/sign',
          { key, message },
          timeoutMs,
        );
        if (!isValid({ suite: 'ed25519', publicKey }, { message, signature }))
          throw new Error('invalid signature');
      },
    };
  }

  #put(): Request {
    const [min, max] = this.#rng.chance(0.02) ? LARGE : SMALL;
    const bytes = hexOf(Math.floor(this.#rng.between(min, max)));
    const requestBody = {
      address: `ucxl://self:soak@lab:run/${this.#serial++}`,
      bytes,
      ack: 'quorum',
    };
    return {
      kind: 'put',
      send: async (node, timeoutMs) => {
        const { address } = await node.post<{ address: string }>(
          '/v1/records/put',
          requestBody,
          timeoutMs,
        );
        const record = { address, hash: sha256(bytes) };
        if (this.#stored.length < MAX_REMEMBERED) this.#stored.push(record);
        else this.#stored[this.#rng.below(MAX_REMEMBERED)] = record;
      },
    };
  }

  #get(): Request {
    if (this.#stored.length === 0) return this.#put();
    const { address, hash } = this.#rng.pick(this.#stored);
    const path = `/v1/records/get?${new URLSearchParams({ address })}`;
    return {
      kind: 'get',
      send: async (node, timeoutMs) => {
        const { bytes } = await node.control(timeoutMs).call<{ bytes: string }>('GET', path);
        if (sha256(bytes) !== hash) throw new Error('content differs from what was stored');
      },
    };
  }

  #status(): Request {
    return {
      kind: 'status',
      send: async (node, timeoutMs) => {
        const { peerId } = await node
          .control(timeoutMs)
          .call<{ peerId: string }>('GET', '/v1/status');
        if (peerId !== node.peerId) throw new Error('status has the wrong peer ID');
      },
    };
  }

  #create(): Request {
    const name = `soak-${this.#serial++}`;
    const requestBody = { name, suite: 'ed25519', threshold: 2, parties: 3 };
    return {
      kind: 'key create',
      send: async (node, timeoutMs, isRetry) => {
        try {
          await node.post('/v1/keys', requestBody, timeoutMs);
        } catch (thrown) {
          const wasCreated = isRetry && thrown instanceof BzzzError && thrown.code === 'CONFLICT';
          if (!wasCreated) throw thrown;
          await requireKey(node, name, timeoutMs);
        }
      },
    };
  }
}
