/**
 * Members act as witnesses for each other's audit logs. Each host periodically signs the number and
 * hash of its log's last row. It sends these *checkpoints* to the other members, which store them
 * and return them on request. A host can thus detect that its log was truncated or rewritten, even
 * by an attacker who has its identity key.
 *
 * A witness that leaves the cluster passes its checkpoints on. The others *inherit* those that are
 * older than their own, so that the evidence outlasts the replacement of all witnesses.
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
import type { Direct, Env, KeyValue } from '../base/ports.ts';
import { messageCodec, rpc } from '../base/rpc.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { Proof } from './chain.ts';
import { CHECKPOINT_BYTES, openCheckpoint } from './checkpoint.ts';
import { checkpointsToPrune, MAX_KEPT, type Received } from './checkpoint-retention.ts';

const FETCH_TOPIC = 'audit/seals';
const PUSH_TOPIC = 'audit/seal';
/** The minimum interval between checkpoints from one peer. An honest host sends one a minute. */
const MIN_INTERVAL_MS = 10_000;

export const checkpointsSchema = wireObject({
  seals: z.array(field.bytesUpTo(CHECKPOINT_BYTES)).max(2 * MAX_KEPT),
});

export const inheritRpc = rpc<{ readonly seals: readonly Uint8Array[] }, object>(
  'audit/inherit',
  messageCodec('inherited checkpoints', checkpointsSchema, 4 * MAX_KEPT * CHECKPOINT_BYTES),
  messageCodec('checkpoint receipt', wireObject({}), 1_024),
);

export interface WitnessDeps extends Pick<Env, 'clock' | 'log'> {
  /** The store's `audit` namespace. Keys are `w/<peer>/<time received>`, and `i/<peer>/<row number>` if inherited. */
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly self: PeerId;
  readonly isMember: (peer: PeerId) => boolean;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected'>;
}

interface StoredCheckpoint extends Received {
  readonly key: string;
  readonly checkpoint: Uint8Array;
}

/** The checkpoints of this host's log that other members have stored. */
export interface WitnessedCheckpoints {
  /** The members that responded. */
  readonly witnesses: readonly PeerId[];
  readonly proofs: readonly Proof[];
}

/** Starts serving peers' requests as soon as it is constructed. */
export class Witness {
  readonly #deps: WitnessDeps;
  /** The last checkpoint received from each peer, to ignore repeats and limit the rate. */
  readonly #last = new BoundedMap<PeerId, { readonly checkpoint: Uint8Array; readonly at: number }>(
    LIMITS.rosterMembers,
  );
  readonly #writes = new SerialQueue();
  #own: Uint8Array | undefined;
  /** The last checkpoint sent to each peer. */
  readonly #sent = new BoundedMap<PeerId, Uint8Array | undefined>(LIMITS.rosterMembers);

  constructor(deps: WitnessDeps) {
    this.#deps = deps;
    deps.direct.handle(PUSH_TOPIC, async (from, checkpoint) => {
      this.#receive(from, checkpoint);
      return new Uint8Array();
    });
    deps.direct.handle(FETCH_TOPIC, async (from) => encode({ seals: await this.#all(from) }));
    inheritRpc.handle(deps.direct, async (from, { seals }) => {
      await this.#writes.run(() => this.#inherit(from, seals));
      return {};
    });
  }

  /** Sends `heir` the stored checkpoints of a member's log. */
  async bequeath(member: PeerId, heir: PeerId): Promise<void> {
    const seals = await this.#all(member);
    if (seals.length > 0) await inheritRpc.call(this.#deps.direct, heir, { seals });
  }

  /**
   * Inherited checkpoints have their own quota and displace nothing, because the sender may have the
   * signer's identity key.
   * @throws BAD_MESSAGE unless all are of one member other than the sender and this host.
   */
  async #inherit(from: PeerId, seals: readonly Uint8Array[]): Promise<void> {
    const { kv, clusterId, self, isMember } = this.#deps;
    if (seals[0] === undefined) return;
    const { signer } = openCheckpoint(clusterId, seals[0]);
    if (signer === from || signer === self || !isMember(signer))
      throw new BzzzError('BAD_MESSAGE', `${from} cannot keep checkpoints of the log of ${signer}`);
    const [oldest] = await this.#load(signer);
    const before = oldest ? openCheckpoint(clusterId, oldest.checkpoint).seq : Infinity;
    const inherited = await this.#inherited(signer);
    const added = new Map<string, Uint8Array>();
    for (const checkpoint of seals) {
      if (inherited.size + added.size >= MAX_KEPT) break;
      const opened = openCheckpoint(clusterId, checkpoint);
      if (opened.signer !== signer)
        throw new BzzzError('BAD_MESSAGE', `${from} sent the checkpoints of several logs at once`);
      const key = `i/${signer}/${String(opened.seq).padStart(16, '0')}`;
      if (opened.seq < before && !inherited.has(key)) added.set(key, checkpoint);
    }
    const rows = [...added].map(([key, value]) => ({ type: 'put' as const, key, value }));
    if (rows.length > 0) await kv.batch(rows, { sync: true });
  }

  async #inherited(peer: PeerId): Promise<ReadonlyMap<string, Uint8Array>> {
    return new Map(await Array.fromAsync(this.#deps.kv.entries(`i/${peer}/`)));
  }

  /** All stored checkpoints of a member's log, oldest first. */
  async #all(peer: PeerId): Promise<readonly Uint8Array[]> {
    const received = (await this.#load(peer)).map(({ checkpoint }) => checkpoint);
    return [...(await this.#inherited(peer)).values(), ...received];
  }

  /** Sends a new checkpoint of this host's log to all connected members. */
  broadcast(checkpoint: Uint8Array): void {
    this.#own = checkpoint;
    for (const peer of this.#deps.direct.connected()) this.sendLatest(peer);
  }

  /**
   * Sends a member the latest checkpoint, unless the member already has it. Call this whenever the
   * member announces itself. It may have missed the checkpoint while offline, or refused it because
   * of the rate limit.
   */
  sendLatest(peer: PeerId): void {
    const { direct, log } = this.#deps;
    const checkpoint = this.#own;
    if (checkpoint === undefined || this.#sent.get(peer) === checkpoint) return;
    if (!direct.connected().includes(peer)) return;
    this.#sent.set(peer, checkpoint);
    direct.request(peer, PUSH_TOPIC, checkpoint).catch((thrown: unknown) => {
      if (this.#sent.get(peer) === checkpoint) this.#sent.set(peer, undefined);
      log.debug({ peer, error: String(thrown) }, 'failed to send audit log checkpoint to host');
    });
  }

  /** @throws BAD_MESSAGE if the sender did not sign the checkpoint; BUSY if it comes too soon. */
  #receive(peer: PeerId, checkpoint: Uint8Array): void {
    const { clock, clusterId, log } = this.#deps;
    const last = this.#last.get(peer);
    if (last !== undefined && equalBytes(last.checkpoint, checkpoint)) return;
    const now = clock.now();
    if (last !== undefined && now - last.at < MIN_INTERVAL_MS) {
      throw new BzzzError('BUSY', `${peer} is sending audit log checkpoints too frequently`, {
        hint: 'no action is needed; a later checkpoint will be accepted',
      });
    }
    if (
      checkpoint.length > CHECKPOINT_BYTES ||
      openCheckpoint(clusterId, checkpoint).signer !== peer
    ) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `${peer} sent an audit log checkpoint that it did not sign`,
      );
    }
    this.#last.set(peer, { checkpoint, at: now });
    this.#writes
      .run(() => this.#store(peer, checkpoint))
      .catch((thrown: unknown) => {
        log.warn(
          { peer, error: errorText(thrown), hint: CHECK_DISK },
          "failed to store another host's audit log checkpoint",
        );
      });
  }

  /** Resolves when all pending writes have finished. */
  idle(): Promise<void> {
    return this.#writes.idle();
  }

  /** Asks all connected members for their stored checkpoints of this host's log. */
  async collect(): Promise<WitnessedCheckpoints> {
    const peers = this.#deps.direct.connected();
    const responses = await Promise.all(peers.map((peer) => this.#collectFrom(peer)));
    return {
      witnesses: peers.filter((_, i) => responses[i] !== undefined),
      proofs: responses.flatMap((proofs) => proofs ?? []),
    };
  }

  /**
   * @returns undefined if the member does not respond. Skips checkpoints that this host did not
   * sign.
   */
  async #collectFrom(peer: PeerId): Promise<readonly Proof[] | undefined> {
    const { direct, clusterId, self, log } = this.#deps;
    try {
      const bytes = await direct.request(peer, FETCH_TOPIC, new Uint8Array());
      const { seals } = decode('seals', checkpointsSchema, bytes, 4 * MAX_KEPT * CHECKPOINT_BYTES);
      return seals.flatMap((checkpoint) => {
        const { signer, seq, hash, timeMs } = openCheckpoint(clusterId, checkpoint);
        return signer === self ? [{ seq, hash, timeMs, witness: peer }] : [];
      });
    } catch (thrown) {
      log.debug(
        { peer, error: errorText(thrown) },
        'failed to fetch audit log checkpoints from host',
      );
      return undefined;
    }
  }

  async #store(peer: PeerId, checkpoint: Uint8Array): Promise<void> {
    const { kv, clock } = this.#deps;
    const stored = await this.#load(peer);
    if (stored.some((one) => toHex(one.checkpoint) === toHex(checkpoint))) return;
    const receivedAtMs = Math.max(clock.wallMs(), (stored.at(-1)?.receivedAtMs ?? 0) + 1);
    const key = `w/${peer}/${String(receivedAtMs).padStart(16, '0')}`;
    const old = checkpointsToPrune([...stored, { receivedAtMs, key, checkpoint }], receivedAtMs);
    await kv.batch(
      [
        { type: 'put', key, value: checkpoint },
        ...old.map((one) => ({ type: 'del' as const, key: one.key })),
      ],
      { retry: true },
    );
  }

  async #load(peer: PeerId): Promise<readonly StoredCheckpoint[]> {
    const stored: StoredCheckpoint[] = [];
    for await (const [key, checkpoint] of this.#deps.kv.entries(`w/${peer}/`)) {
      stored.push({ key, checkpoint, receivedAtMs: Number(key.slice(key.lastIndexOf('/') + 1)) });
    }
    return stored;
  }
}
