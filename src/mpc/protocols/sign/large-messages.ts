/**
 * Manages messages above 1 MiB while they are being signed. The messages are kept in the spool, a
 * temporary store on disk, and the signing state machine receives only their hashes.
 *
 * A message is uploaded by a client or downloaded in blocks from peers. It has a lease that is
 * renewed whenever a peer asks about it. It is deleted when the lease expires while no session uses
 * it, or when its last session completes. A requester that crashes therefore leaves nothing behind
 * on the key's holders (the hosts that have its shares).
 * @module
 */

import { createHash } from 'node:crypto';
import type { PeerId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { contentPin } from '../../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Cancel, Clock, Logger } from '../../../base/ports.ts';
import { decodeMessageList } from '../../../dht/blocks/list.ts';
import type { Spool, Spooled } from '../../../dht/blocks/spool.ts';
import { HEAD_BYTES } from '../../../formats/sniffing.ts';
import { challengeName } from '../../../threshold/frost/hashed.ts';
import { frostSuiteOf, signingSuiteOf } from '../../../threshold/suites/index.ts';
import type {
  HashedMessage,
  IncrementalHash,
  StreamingHashes,
  Suites,
} from '../../../threshold/types.ts';
import { checkSize } from '../../policy/policy.ts';
import type { SigningRequest } from '../../policy/request.ts';
import type { KeyInfo } from '../../types.ts';

/** How long an unused message is kept after the last request for it. */
const LEASE_MS = 15_000;

export interface LargeDeps {
  readonly spool: Pick<Spool, 'add' | 'fetch'>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly suites: Suites;
}

/** A message that has been received completely. */
interface CompleteMessage {
  readonly spooled: Spooled;
  readonly message: HashedMessage;
  /** The map in `message`. */
  readonly challenges: Map<string, Uint8Array>;
  /** The running or finished hash computations, by `challengeName`. */
  readonly passes: Map<string, Promise<Uint8Array>>;
}

type Signer = Pick<SigningRequest, 'key' | 'derived'>;

interface Entry {
  readonly ready: Promise<CompleteMessage>;
  readonly abort: AbortController;
  /** The peers that may download the message from this host. */
  readonly readers: Set<PeerId>;
  /** The member that asked this host to download the message. */
  readonly sender?: PeerId | undefined;
  /** The number of bytes received so far. */
  have: number;
  complete?: CompleteMessage;
  failure?: BzzzError;
  users: number;
  stopLease: Cancel;
}

/** The progress of a download. `have` is in bytes. */
export interface Progress {
  readonly have: number;
  readonly isHere: boolean;
}

export class LargeMessages {
  readonly #deps: LargeDeps;
  /** Keyed by the content hash of the message's block list. */
  readonly #entries = new Map<string, Entry>();

  constructor(deps: LargeDeps) {
    this.#deps = deps;
  }

  get timers(): number {
    return this.#entries.size;
  }

  close(): void {
    for (const name of [...this.#entries.keys()]) this.#drop(name);
  }

  /**
   * Spools and hashes a message that a client uploads.
   * @throws NOT_SUPPORTED if the key's suite cannot hash incrementally; the errors of `Spool.add`.
   */
  async receive(source: AsyncIterable<Uint8Array>, key: KeyInfo): Promise<HashedMessage> {
    const hashes = new SpoolHashes(this.#hashing(key));
    const readers = readersOf(key);
    const spooled = await this.#deps.spool.add(
      source,
      (peer) => readers.has(peer),
      (part) => hashes.update(part),
    );
    const complete = completeMessage(spooled, hashes);
    const name = contentPin(spooled.list);
    const known = this.#entries.get(name);
    if (known?.complete !== undefined) {
      await spooled.release();
      this.#touch(name, known, key);
      return known.complete.message;
    }
    // A download of the same message is no longer needed.
    if (known !== undefined) this.#drop(name);
    const entry = { ready: Promise.resolve(complete), complete, readers, have: spooled.size };
    this.#add(name, entry);
    return complete.message;
  }

  /**
   * Starts downloading a message if necessary, renews its lease and returns the progress. If the
   * sender has too many transfers in progress, the download starts at a later call.
   * @param from the hosts to download from, in order. The first is the sender of the request.
   * @throws BAD_MESSAGE, NOT_SUPPORTED; the error of a failed download, after which the next call
   * starts a new download.
   */
  poll(list: Uint8Array, key: KeyInfo, from: readonly PeerId[]): Progress {
    const entry = this.#entryFor(list, key, from);
    return { have: entry?.have ?? 0, isHere: entry?.complete !== undefined };
  }

  /**
   * Like `poll`, but waits for the message.
   * @throws also BUSY if the sender has too many transfers.
   */
  async fetch(list: Uint8Array, key: KeyInfo, from: readonly PeerId[]): Promise<HashedMessage> {
    const entry = this.#entryFor(list, key, from);
    if (entry === undefined) {
      throw new BzzzError('BUSY', `${from[0]} is sending too many large messages at once`);
    }
    entry.users++;
    try {
      return (await entry.ready).message;
    } finally {
      entry.users--;
    }
  }

  #entryFor(list: Uint8Array, key: KeyInfo, from: readonly PeerId[]): Entry | undefined {
    const name = contentPin(list);
    if (!this.#entries.has(name) && this.#isAtLimit(from[0])) return undefined;
    const entry = this.#entries.get(name) ?? this.#begin(name, list, key, from);
    this.#touch(name, entry, key);
    if (entry.failure === undefined) return entry;
    this.#drop(name);
    throw entry.failure;
  }

  /**
   * A failed transfer counts toward the sender's limit until `poll` has reported the error or the
   * lease has expired.
   */
  #isAtLimit(sender: PeerId | undefined): boolean {
    const unfinished = [...this.#entries.values()].filter(
      (entry) => entry.sender === sender && entry.complete === undefined,
    );
    return unfinished.length >= LIMITS.spoolFetchesPerMember;
  }

  /** Deletes a message before its lease expires, unless a session uses it. */
  release(list: Uint8Array): void {
    const name = contentPin(list);
    if (this.#entries.get(name)?.users === 0) this.#drop(name);
  }

  /**
   * Returns the message's block list, and lets the key's holders download it.
   * @throws NOT_FOUND.
   */
  listFor(message: HashedMessage, key: KeyInfo): Uint8Array {
    const { entry, complete } = this.#find(message);
    for (const peer of readersOf(key)) entry.readers.add(peer);
    return complete.spooled.list;
  }

  /**
   * Keeps a message from being deleted until the returned function is called. Passing true to that
   * function deletes the message at once if it has no other user.
   * @throws NOT_FOUND.
   */
  use(message: HashedMessage): (isDone: boolean) => void {
    const { name, entry } = this.#find(message);
    entry.users++;
    let isOpen = true;
    return (isDone) => {
      if (!isOpen) return;
      isOpen = false;
      entry.users--;
      if (isDone && entry.users === 0 && this.#entries.get(name) === entry) this.#drop(name);
    };
  }

  /**
   * Computes the FROST challenge for a group commitment. This reads the whole message from disk.
   * @throws NOT_FOUND, DISK_FAILED.
   */
  async challenge(
    message: HashedMessage,
    groupCommitment: Uint8Array,
    signer: Signer,
  ): Promise<Uint8Array> {
    const { complete } = this.#find(message);
    const { passes, challenges } = complete;
    const name = challengeName(groupCommitment, signer.derived.publicKey);
    const pass = passes.get(name) ?? this.#pass(complete, groupCommitment, signer);
    passes.set(name, pass);
    try {
      const digest = await pass;
      challenges.set(name, digest);
      return digest;
    } catch (thrown) {
      passes.delete(name);
      throw thrown;
    }
  }

  /**
   * Computes the challenges needed to verify these signatures. Returns undefined if the message is
   * gone or unreadable.
   */
  async toVerify(
    message: HashedMessage,
    signer: Signer,
    signatures: readonly Uint8Array[],
  ): Promise<HashedMessage | undefined> {
    const { pointBytes } = frostSuiteOf(signer.key.suite, this.#deps.suites);
    try {
      for (const signature of signatures) {
        await this.challenge(message, signature.slice(0, pointBytes), signer);
      }
      return this.#find(message).complete.message;
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      this.#deps.log.debug({ code }, 'failed to verify the signature of a large message');
      return undefined;
    }
  }

  async #pass(
    complete: CompleteMessage,
    groupCommitment: Uint8Array,
    { key, derived }: Signer,
  ): Promise<Uint8Array> {
    const hash = this.#hashing(key).challenge(groupCommitment, derived.publicKey);
    for await (const part of complete.spooled.read()) hash.update(part);
    return new Uint8Array(hash.digest());
  }

  #hashing({ suite: name, name: keyName }: KeyInfo): StreamingHashes {
    const suite = signingSuiteOf(name, this.#deps.suites);
    if (suite.use === 'frost' && suite.streaming !== undefined) return suite.streaming;
    throw new BzzzError('NOT_SUPPORTED', `key ${keyName} cannot sign messages larger than 1 MiB`, {
      why: `only ed25519 keys can sign larger messages, and this key uses ${name}`,
      hint: 'sign a digest of the message instead, such as its SHA-256 hash',
    });
  }

  #begin(name: string, list: Uint8Array, key: KeyInfo, from: readonly PeerId[]): Entry {
    const hashes = new SpoolHashes(this.#hashing(key));
    const readers = readersOf(key);
    const abort = new AbortController();
    const take = (part: Uint8Array): void => {
      hashes.update(part);
      entry.have = hashes.length;
    };
    const mayRead = (peer: PeerId): boolean => readers.has(peer);
    const ready = this.#deps.spool
      .fetch(list, from, mayRead, take, abort.signal)
      .then((spooled) => completeMessage(spooled, hashes));
    const entry: Entry = this.#add(name, { ready, readers, have: 0, abort, sender: from[0] });
    ready.then(
      (complete) => {
        entry.complete = complete;
      },
      (thrown: unknown) => {
        entry.failure = toBzzzError(thrown);
      },
    );
    return entry;
  }

  #add(
    name: string,
    parts: Pick<Entry, 'ready' | 'readers' | 'have'> &
      Partial<Pick<Entry, 'abort' | 'complete' | 'sender'>>,
  ): Entry {
    const entry: Entry = { abort: new AbortController(), users: 0, stopLease: () => {}, ...parts };
    this.#entries.set(name, entry);
    this.#lease(name, entry);
    return entry;
  }

  #touch(name: string, entry: Entry, key: KeyInfo): void {
    for (const peer of readersOf(key)) entry.readers.add(peer);
    this.#lease(name, entry);
  }

  #lease(name: string, entry: Entry): void {
    entry.stopLease();
    entry.stopLease = this.#deps.clock.after(LEASE_MS, () => {
      if (entry.users > 0) this.#lease(name, entry);
      else if (this.#entries.get(name) === entry) this.#drop(name);
    });
  }

  #drop(name: string): void {
    const entry = this.#entries.get(name);
    if (entry === undefined) return;
    this.#entries.delete(name);
    entry.stopLease();
    entry.abort.abort(messageGone());
    entry.ready
      .then(({ spooled }) => spooled.release())
      // A failed download is recorded in the entry and leaves nothing on disk.
      .catch(() => {});
  }

  /** @throws NOT_FOUND. */
  #find(message: HashedMessage): { name: string; entry: Entry; complete: CompleteMessage } {
    const hash = toHex(message.sha256);
    for (const [name, entry] of this.#entries) {
      const { complete } = entry;
      if (complete !== undefined && toHex(complete.message.sha256) === hash)
        return { name, entry, complete };
    }
    throw messageGone();
  }
}

const readersOf = ({ parties }: KeyInfo): Set<PeerId> =>
  new Set(parties.map(({ peerId }) => peerId));

function completeMessage(spooled: Spooled, hashes: SpoolHashes): CompleteMessage {
  const challenges = new Map<string, Uint8Array>();
  return { spooled, message: { ...hashes.digest(), challenges }, challenges, passes: new Map() };
}

const messageGone = (): BzzzError =>
  new BzzzError('NOT_FOUND', 'the message is no longer stored on this host', {
    why: 'large messages are deleted when signing ends',
    hint: 'request the signature again',
  });

/**
 * Checks the size in a block list. A message of up to 1 MiB must not be sent in blocks. Holders do
 * not parse a message that arrives in blocks, so it would escape the checks of its format.
 * @throws REFUSED_BY_POLICY, BAD_MESSAGE.
 */
export function checkLength(key: KeyInfo, list: Uint8Array): void {
  const { size } = decodeMessageList(list);
  if (size <= LIMITS.signMessageBytes) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `message of ${size} bytes is too small to be sent in blocks`,
    );
  }
  checkSize(key, size);
}

/** The hosts to download a message from: those in `first`, then the key's other holders. */
export const sourcesOf = (
  first: readonly PeerId[],
  { parties }: KeyInfo,
  self: PeerId,
): readonly PeerId[] =>
  [...new Set([...first, ...parties.map(({ peerId }) => peerId)])].filter((peer) => peer !== self);

/** Computes the hashes that do not depend on a signing attempt, while the message streams in. */
class SpoolHashes {
  readonly #sha256 = createHash('sha256');
  readonly #h4: IncrementalHash;
  #head = new Uint8Array();
  #length = 0;

  constructor(hashing: StreamingHashes) {
    this.#h4 = hashing.h4();
  }

  get length(): number {
    return this.#length;
  }

  update(part: Uint8Array): void {
    this.#sha256.update(part);
    this.#h4.update(part);
    this.#length += part.length;
    const missing = HEAD_BYTES - this.#head.length;
    if (missing > 0) {
      this.#head = new Uint8Array(Buffer.concat([this.#head, part.subarray(0, missing)]));
    }
  }

  /** May be called only once. */
  digest(): Omit<HashedMessage, 'challenges'> {
    return {
      length: this.#length,
      sha256: new Uint8Array(this.#sha256.digest()),
      head: this.#head,
      h4: new Uint8Array(this.#h4.digest()),
    };
  }
}
