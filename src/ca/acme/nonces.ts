/**
 * Replay protection (RFC 8555, section 6.5). A client may send each request to a different host, so
 * every host accepts every recent nonce once.
 *
 * Anyone can invent another host's nonces and fill the table of used ones. This host then accepts
 * only its own, which it tracks separately, and clients retry with the nonce from the refusal.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { toHex } from '../../base/bytes.ts';
import type { Env } from '../../base/ports.ts';
import { MINUTE_MS } from '../types.ts';

export const MAX_NONCES = 32_768;
/** It applies in both directions, because two hosts' clocks may differ by ten minutes. */
const WINDOW_MS = 15 * MINUTE_MS;
/** The time, the issuing process and random bytes. Hex of this length is also valid base64url. */
const NONCE = /^([0-9a-f]{12})([0-9a-f]{12})[0-9a-f]{32}$/;

export class Nonces {
  readonly #env: Pick<Env, 'clock' | 'random'>;
  readonly #issuer: string;
  readonly #unused = new BoundedMap<string, true>(MAX_NONCES);
  /** Other hosts' nonces, with their times. */
  readonly #used = new Map<string, number>();

  constructor(env: Pick<Env, 'clock' | 'random'>) {
    this.#env = env;
    this.#issuer = toHex(env.random.bytes(6));
  }

  issue(): string {
    const { clock, random } = this.#env;
    const time = Math.floor(clock.wallMs()).toString(16).padStart(12, '0');
    const nonce = [time, this.#issuer, toHex(random.bytes(16))].join('');
    this.#unused.set(nonce, true);
    return nonce;
  }

  /** Returns false if the nonce is invalid, has expired or may have been used. */
  redeem(nonce: string): boolean {
    const [, hex, issuer] = NONCE.exec(nonce) ?? [];
    if (hex === undefined) return false;
    const [time, now] = [Number.parseInt(hex, 16), this.#env.clock.wallMs()];
    if (Math.abs(now - time) > WINDOW_MS) return false;
    if (issuer === this.#issuer) {
      const isUnused = this.#unused.get(nonce) === true;
      this.#unused.delete(nonce);
      return isUnused;
    }
    for (const [old, oldTime] of this.#used) {
      if (Math.abs(now - oldTime) <= WINDOW_MS) break;
      this.#used.delete(old);
    }
    if (this.#used.has(nonce) || this.#used.size >= MAX_NONCES) return false;
    this.#used.set(nonce, time);
    return true;
  }
}
