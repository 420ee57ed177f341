/**
 * Members act as witnesses for each other's audit logs. This host sends its signed checkpoints to
 * the others, stores theirs, and returns them on request. A host can thus detect that its log was
 * truncated or rewritten, even by an attacker who has its identity key.
 *
 * Checkpoints are sent to each member directly. Gossip would reach all members, so it could carry
 * them only while every member runs a release that understands them.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../base/bounded-map.ts';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { equalBytes, toHex } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, Direct, KeyValue, Logger } from '../base/ports.ts';
import type { TagSupport } from '../base/tags.ts';
import type { Proof } from './chain.ts';
import { type Heard, MOST_KEPT, toForget } from './kept-seals.ts';
import { openSeal, SEAL_BYTES } from './seal.ts';

const AUDIT_TOPIC = 'audit/seals';
const SEAL_TOPIC = 'audit/seal';
/** The minimum interval between checkpoints from one peer. An honest host sends one a minute. */
const PAUSE_MS = 10_000;

export const answerSchema = wireObject({
  seals: z.array(field.bytesUpTo(SEAL_BYTES)).max(2 * MOST_KEPT),
});

export interface WitnessDeps {
  /** The `audit` namespace. Keys are `w/<peer>/<time received>`. */
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly self: PeerId;
  readonly clock: Clock;
  readonly log: Logger;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected'>;
  readonly tags: Pick<TagSupport, 'supports'>;
}

interface Kept extends Heard {
  readonly row: string;
  readonly seal: Uint8Array;
}

/** The checkpoints of this host's log that other members have stored. */
export interface Testimony {
  /** The members that responded. */
  readonly witnesses: readonly PeerId[];
  readonly proofs: readonly Proof[];
}

/** Serves peers' requests from construction on. */
export class Witness {
  readonly #deps: WitnessDeps;
  /** The last checkpoint received from each peer, to ignore repeats and limit the rate. */
  readonly #last = new BoundedMap<PeerId, { readonly seal: Uint8Array; readonly at: number }>(
    LIMITS.rosterMembers,
  );
  #turns: Promise<void> = Promise.resolve();
  #own: Uint8Array | undefined;
  /** The last checkpoint sent to each peer. */
  readonly #told = new BoundedMap<PeerId, Uint8Array | undefined>(LIMITS.rosterMembers);

  constructor(deps: WitnessDeps) {
    this.#deps = deps;
    deps.direct.handle(SEAL_TOPIC, async (from, seal) => {
      this.#hear(from, seal);
      return new Uint8Array();
    });
    deps.direct.handle(AUDIT_TOPIC, async (from) => {
      const kept = await this.#keptOf(from);
      return encode({ seals: kept.map(({ seal }) => seal) });
    });
  }

  /** Sends a new checkpoint of this host's log to all connected members. */
  tell(seal: Uint8Array): void {
    this.#own = seal;
    for (const peer of this.#deps.direct.connected()) this.meet(peer);
  }

  /**
   * Sends a member the latest checkpoint, unless it already has it. Call this whenever the member
   * is heard from, because it may have been offline or have refused the last one as too early.
   */
  meet(peer: PeerId): void {
    const { direct, tags, log } = this.#deps;
    const seal = this.#own;
    if (seal === undefined || this.#told.get(peer) === seal) return;
    if (!tags.supports(peer, 'audit/1') || !direct.connected().includes(peer)) return;
    this.#told.set(peer, seal);
    direct.request(peer, SEAL_TOPIC, seal).catch((thrown: unknown) => {
      if (this.#told.get(peer) === seal) this.#told.set(peer, undefined);
      log.debug({ peer, error: String(thrown) }, 'a member did not take the seal of this log');
    });
  }

  /** @throws BAD_MESSAGE if the sender did not sign the checkpoint; BUSY if it comes too soon. */
  #hear(peer: PeerId, seal: Uint8Array): void {
    const { clock, clusterId, log } = this.#deps;
    const last = this.#last.get(peer);
    if (last !== undefined && equalBytes(last.seal, seal)) return;
    const now = clock.now();
    if (last !== undefined && now - last.at < PAUSE_MS) {
      throw new BzzzError('BUSY', `${peer} sends the seals of its audit log too fast`, {
        hint: 'nothing to do: a later one is taken',
      });
    }
    if (seal.length > SEAL_BYTES || openSeal(clusterId, seal).signer !== peer) {
      throw new BzzzError('BAD_MESSAGE', `${peer} sent a seal that it did not sign`);
    }
    this.#last.set(peer, { seal, at: now });
    this.#turns = this.#turns
      .then(() => this.#keep(peer, seal))
      .catch((thrown: unknown) => {
        log.warn(
          { peer, error: errorText(thrown), hint: CHECK_DISK },
          'the seal of an audit log was not remembered',
        );
      });
  }

  /** Resolves when all pending writes have finished. */
  idle(): Promise<void> {
    return this.#turns;
  }

  /** Asks all connected members for their stored checkpoints of this host's log. */
  async ask(): Promise<Testimony> {
    const { direct, tags } = this.#deps;
    const able = direct.connected().filter((peer) => tags.supports(peer, 'audit/1'));
    const answers = await Promise.all(able.map((peer) => this.#askOne(peer)));
    return {
      witnesses: able.filter((_, i) => answers[i] !== undefined),
      proofs: answers.flatMap((proofs) => proofs ?? []),
    };
  }

  /**
   * @returns undefined if the member does not respond. Skips checkpoints that this host did not
   * sign.
   */
  async #askOne(peer: PeerId): Promise<readonly Proof[] | undefined> {
    const { direct, clusterId, self, log } = this.#deps;
    try {
      const bytes = await direct.request(peer, AUDIT_TOPIC, new Uint8Array());
      const { seals } = decode('seals', answerSchema, bytes, 4 * MOST_KEPT * SEAL_BYTES);
      return seals.flatMap((seal) => {
        const { signer, seq, hash, timeMs } = openSeal(clusterId, seal);
        return signer === self ? [{ seq, hash, timeMs, witness: peer }] : [];
      });
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'a member told no seals of this audit log');
      return undefined;
    }
  }

  async #keep(peer: PeerId, seal: Uint8Array): Promise<void> {
    const { kv, clock } = this.#deps;
    const kept = await this.#keptOf(peer);
    if (kept.some((one) => toHex(one.seal) === toHex(seal))) return;
    const heardAtMs = Math.max(clock.wallMs(), (kept.at(-1)?.heardAtMs ?? 0) + 1);
    const row = `w/${peer}/${String(heardAtMs).padStart(16, '0')}`;
    const old = toForget([...kept, { heardAtMs, row, seal }], heardAtMs);
    await kv.batch([
      { type: 'put', key: row, value: seal },
      ...old.map((one) => ({ type: 'del' as const, key: one.row })),
    ]);
  }

  async #keptOf(peer: PeerId): Promise<readonly Kept[]> {
    const kept: Kept[] = [];
    for await (const [row, seal] of this.#deps.kv.entries(`w/${peer}/`)) {
      kept.push({ row, seal, heardAtMs: Number(row.slice(row.lastIndexOf('/') + 1)) });
    }
    return kept;
  }
}
