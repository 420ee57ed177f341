/**
 * Pushes this host's new versions to the other members. Versions that were committed together are
 * sent in one message, so that the replicas also commit them together.
 *
 * Pushes are pipelined, within the window of push-queue.ts. A peer that misses a push
 * pulls the version later.
 * @module
 */

import { BoundedMap } from '../../../base/bounded-map.ts';
import type { PeerId } from '../../../base/brands.ts';
import { errorText, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { pause } from '../../../base/pause.ts';
import type { Clock, Direct, Logger } from '../../../base/ports.ts';
import { slowestMs } from '../../../base/progress-deadline.ts';
import type { Refusal } from '../../../dht/refusal.ts';
import type { SyncStatus } from '../../../roster/quorums.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import { PushQueue } from './push-queue.ts';
import { decodePushResponse, encodePush, type PushResponse, TOPICS } from './wire.ts';

export interface PusherDeps {
  readonly direct: Pick<Direct, 'request' | 'connected'>;
  readonly store: Pick<VersionStore, 'incarnation' | 'end'>;
  readonly log: Logger;
  readonly clock: Clock;
  readonly roundTrip: (peer: PeerId) => number | null;
  readonly timeoutMs: (peer: PeerId) => number;
}

/** A peer's acknowledgement of a pushed version. */
interface PushAck {
  /** The peer stored the version, but not its content, which exceeded the storage quota there. */
  readonly lacksContent: boolean;
  /** The peer confirmed the version for a conditional write. */
  readonly isConfirmed: boolean;
  readonly status: SyncStatus;
}

export type AckListener = (peer: PeerId, ack: PushAck) => void;

interface FailureListeners {
  /** Called for each peer that has no space for the version or its content. */
  readonly onRefusal?: (refusal: Refusal) => void;
  /** Called for each peer that lacks a parent of the version. That peer then starts to fetch it. */
  readonly onEarly?: () => void;
}

interface Item extends FailureListeners {
  readonly version: Version;
  readonly content: Uint8Array | undefined;
  readonly bytes: number;
  readonly onAck: AckListener;
}

interface Message {
  readonly items: Item[];
  bytes: number;
  readonly sent: Promise<unknown>;
}

/** A message is closed at either limit, so that it is verified quickly and suits a slow link. */
export const MAX_PUSH_VERSIONS = 32;
const MAX_PUSH_BYTES = 131_072;
/** The shortest wait for a peer's rate limit, so that a faulty peer cannot cause a busy loop. */
const MIN_WAIT_MS = 20;

export class Pusher {
  /** The number of versions that peers accepted. */
  accepted = 0;
  readonly #deps: PusherDeps;
  /** The message that has not been sent yet. */
  #open: Message | undefined;
  /** For each peer, resolves when all pushes so far have been answered or have failed. */
  readonly #answered = new Map<PeerId, Promise<unknown>>();
  readonly #queues = new BoundedMap<PeerId, PushQueue<Item>>(LIMITS.rosterMembers);

  constructor(deps: PusherDeps) {
    this.#deps = deps;
  }

  /**
   * Pushes a version to all connected members. Resolves when each has answered or failed.
   * @param content the version's content, if it is small.
   * @param onAck is called for each peer that has stored the version.
   */
  async push(
    version: Version,
    content: Item['content'],
    onAck: AckListener,
    listeners?: FailureListeners,
  ): Promise<void> {
    const message = this.#open ?? this.#begin();
    const bytes = sizeOf(version, content);
    message.items.push({ version, content, bytes, onAck, ...listeners });
    message.bytes += bytes;
    const isFull = message.items.length === MAX_PUSH_VERSIONS || message.bytes >= MAX_PUSH_BYTES;
    this.#open = isFull ? undefined : message;
    await message.sent;
  }

  /** Like {@link push}, for one peer. */
  pushTo(
    peer: PeerId,
    version: Version,
    content: Item['content'],
    onAck: AckListener,
  ): Promise<void> {
    const items = [{ version, content, bytes: sizeOf(version, content), onAck }];
    return this.#enqueue(peer, items, encodeItems(items, this.#deps));
  }

  /** The writes of one commit resume in consecutive microtasks, which all precede this one. */
  #begin(): Message {
    const items: Item[] = [];
    const sent = Promise.resolve().then(() => {
      if (this.#open?.items === items) this.#open = undefined;
      const body = encodeItems(items, this.#deps);
      const peers = this.#deps.direct.connected();
      return Promise.all(peers.map((peer) => this.#enqueue(peer, items, body)));
    });
    return { items, bytes: 0, sent };
  }

  #enqueue(peer: PeerId, items: readonly Item[], body: Uint8Array): Promise<void> {
    const { clock, roundTrip } = this.#deps;
    const queue = this.#queues.get(peer) ?? new PushQueue<Item>(clock, () => roundTrip(peer));
    this.#queues.set(peer, queue);
    return queue.add(items, (part) =>
      this.#deliver(
        peer,
        part,
        part.length === items.length ? body : encodeItems(part, this.#deps),
      ),
    );
  }

  async #deliver(peer: PeerId, items: readonly Item[], body: Uint8Array): Promise<void> {
    const earlier = this.#answered.get(peer);
    const attempt = this.#send(peer, items, body);
    const answered = Promise.all([earlier, attempt]).then(() => {
      if (this.#answered.get(peer) === answered) this.#answered.delete(peer);
    });
    this.#answered.set(peer, answered);
    let early = await attempt;
    if (early.length > 0 && earlier !== undefined) {
      // A peer handles pushes concurrently, so a version may have overtaken its parent.
      await earlier;
      early = await this.#send(peer, early, encodeItems(early, this.#deps));
    }
    for (const { onEarly } of early) onEarly?.();
  }

  /** @returns the versions that the peer could not store because it lacks a parent. */
  async #send(peer: PeerId, items: readonly Item[], body: Uint8Array): Promise<readonly Item[]> {
    const { log } = this.#deps;
    let response: PushResponse;
    try {
      response = decodePushResponse(await this.#request(peer, body));
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'failed to push a version to host');
      const { code } = toBzzzError(thrown);
      if (code === 'TIMEOUT' || code === 'PEER_UNREACHABLE') this.#queues.get(peer)?.clear();
      if (code === 'DISK_FAILED')
        for (const { onRefusal } of items)
          onRefusal?.({ peerId: peer, kind: 'records', reason: 'disk' });
      return [];
    }
    const statuses = response.taken;
    for (const [i, { onAck, onRefusal }] of items.entries()) {
      const status = statuses[i] ?? 'refused';
      if (status === 'refused') onRefusal?.({ peerId: peer, kind: 'records', reason: 'limit' });
      if (status === 'early' || status === 'refused') continue;
      this.accepted++;
      const lacksContent = status === 'bare' || status === 'bare held';
      if (lacksContent) onRefusal?.({ peerId: peer, kind: 'small', reason: 'limit' });
      const isConfirmed = status === 'held' || status === 'bare held';
      onAck(peer, { lacksContent, isConfirmed, status: response.status });
    }
    return items.filter((_, i) => statuses[i] === 'early');
  }

  /** Backpressure: a push above the peer's rate limit waits, and keeps its place in the window. */
  async #request(peer: PeerId, body: Uint8Array): Promise<Uint8Array> {
    const { direct, clock, timeoutMs } = this.#deps;
    // The usual timeout covers one content. A batch gets more time.
    const limitMs = timeoutMs(peer) + slowestMs(Math.max(0, body.length - LIMITS.contentBytes));
    for (const endMs = clock.now() + limitMs; ;) {
      try {
        return await direct.request(peer, TOPICS.push, body, limitMs);
      } catch (thrown) {
        const { code, details } = toBzzzError(thrown);
        const waitMs = Math.max(MIN_WAIT_MS, Number(details.waitMs));
        if (code !== 'BUSY' || !(clock.now() + waitMs < endMs)) throw thrown;
        await pause(clock, waitMs);
      }
    }
  }
}

const sizeOf = (version: Version, content: Item['content']): number =>
  version.envelope.length + (content?.length ?? 0);

const encodeItems = (items: readonly Item[], { store }: PusherDeps): Uint8Array =>
  encodePush({
    versions: items.map(({ version }) => version.envelope),
    contents: items.flatMap(({ content }) => (content === undefined ? [] : [content])),
    end: { life: store.incarnation, n: store.end },
  });
