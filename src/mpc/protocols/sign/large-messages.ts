/**
 * Messages above 1 MiB that this host signs, or helps to sign. They are in the spool
 * (dht/blocks/spool.ts), and machines get their hashes.
 *
 * | a message          | input                                 | then                  |
 * | ------------------ | ------------------------------------- | --------------------- |
 * | -                  | a client sends it, or a peer has it   | it comes, on lease    |
 * | is coming, or here | somebody names it                     | the lease begins anew |
 * | is coming, or here | the lease is over, and nobody uses it | dropped               |
 * | here               | its last user has completed           | dropped               |
 *
 * So a host that asked for a signature and died leaves nothing behind on the others.
 * @module
 */
import { createHash } from 'node:crypto';
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { contentPin } from '../../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Cancel, Clock, Logger } from '../../../base/ports.ts';
import { decodeMessageList } from '../../../dht/blocks/list.ts';
import type { Spool, Spooled } from '../../../dht/blocks/spool.ts';
import { HEAD_BYTES } from '../../formats/sniffing.ts';
import { checkSize } from '../../policy/policy.ts';
import { suiteOf } from '../../suites/index.ts';
import type {
  HashedMessage,
  IncrementalHash,
  StreamingHashes,
  Suites,
} from '../../suites/types.ts';
import type { KeyInfo } from '../../types.ts';

/** Time from the last word about a message until it is dropped, in ms. */
const LEASE_MS = 15_000;

export interface LargeDeps {
  readonly spool: Pick<Spool, 'add' | 'fetch'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly suites: Suites;
}

/** A message as one key signs it. */
interface KeyMessage {
  readonly message: HashedMessage;
  readonly challenges: Map<string, Uint8Array>;
  /** Passes over it, by group commitment in hex. */
  readonly passes: Map<string, Promise<Uint8Array>>;
}

/** A message that is here whole. */
interface CompleteMessage {
  readonly spooled: Spooled;
  readonly hashes: Omit<HashedMessage, 'challenges'>;
  /**
   * A challenge contains the public key. With that of another key, which somebody can ask for
   * first, this host's share would be wrong, and the others would take it for a fault.
   */
  readonly byKey: Map<KeyId, KeyMessage>;
}

interface Entry {
  readonly ready: Promise<CompleteMessage>;
  readonly abort: AbortController;
  /** Who may fetch it from here. */
  readonly readers: Set<PeerId>;
  /** The member that made this host fetch it. */
  readonly sender?: PeerId | undefined;
  /** Bytes that are here. */
  have: number;
  complete?: CompleteMessage;
  failure?: BzzzError;
  users: number;
  stopLease: Cancel;
}

/** How far the message of a list is. */
export interface Progress {
  readonly have: number;
  readonly isHere: boolean;
}

/** See the head of this file. */
export class LargeMessages {
  readonly #deps: LargeDeps;
  /** By the pin of its list. */
  readonly #entries = new Map<string, Entry>();

  constructor(deps: LargeDeps) {
    this.#deps = deps;
  }

  /** Running timers. */
  get timers(): number {
    return this.#entries.size;
  }

  close(): void {
    for (const name of [...this.#entries.keys()]) this.#drop(name);
  }

  /**
   * Takes a message that a client sends.
   * @throws NOT_SUPPORTED for a key that signs messages in memory only; what `Spool.add` throws.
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
      return forKey(known.complete, key).message;
    }
    // What comes from elsewhere is not needed any more.
    if (known !== undefined) this.#drop(name);
    const entry = { ready: Promise.resolve(complete), complete, readers, have: spooled.size };
    this.#add(name, entry);
    return forKey(complete, key).message;
  }

  /**
   * Has a message come from other hosts, unless it is here.
   * If its sender has too many transfers in progress, it starts at a later call.
   * @param from the hosts that may have it, in the order in which they are asked: the sender first.
   * @throws BAD_MESSAGE, NOT_SUPPORTED; the reason why it did not come, once.
   */
  poll(list: Uint8Array, key: KeyInfo, from: readonly PeerId[]): Progress {
    const entry = this.#entryFor(list, key, from);
    return { have: entry?.have ?? 0, isHere: entry?.complete !== undefined };
  }

  /** The same, and waits for it. @throws as `look`; BUSY if the sender has too many transfers. */
  async fetch(list: Uint8Array, key: KeyInfo, from: readonly PeerId[]): Promise<HashedMessage> {
    const entry = this.#entryFor(list, key, from);
    if (entry === undefined) {
      throw new BzzzError('BUSY', `${from[0]} is sending too many large messages at once`);
    }
    entry.users++;
    try {
      return forKey(await entry.ready, key).message;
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

  /** A failed transfer counts until its sender asks for the error, or its lease ends. */
  #isAtLimit(sender: PeerId | undefined): boolean {
    const unfinished = [...this.#entries.values()].filter(
      (entry) => entry.sender === sender && entry.complete === undefined,
    );
    return unfinished.length >= LIMITS.spoolFetchesPerMember;
  }

  /** Nobody may ask for the message any more: it is dropped unless a session uses it. */
  release(list: Uint8Array): void {
    const name = contentPin(list);
    if (this.#entries.get(name)?.users === 0) this.#drop(name);
  }

  /** The list of its pieces, which the holders of a key may get from now on. @throws NOT_FOUND. */
  listFor(message: HashedMessage, key: KeyInfo): Uint8Array {
    const { entry, complete } = this.#find(message);
    for (const peer of readersOf(key)) entry.readers.add(peer);
    return complete.spooled.list;
  }

  /**
   * Keeps a message here until the returned function is called.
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

  /** Hashes a message for a group commitment. @throws NOT_FOUND; DISK_FAILED. */
  async challenge(
    message: HashedMessage,
    groupCommitment: Uint8Array,
    key: KeyInfo,
  ): Promise<Uint8Array> {
    const { complete } = this.#find(message);
    const { passes, challenges } = forKey(complete, key);
    const name = toHex(groupCommitment);
    const pass = passes.get(name) ?? this.#pass(complete, groupCommitment, key);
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
   * The message with the hashes that verify some signatures; undefined if it is not here any more.
   */
  async toVerify(
    message: HashedMessage,
    key: KeyInfo,
    signatures: readonly Uint8Array[],
  ): Promise<HashedMessage | undefined> {
    const { pointBytes } = suiteOf(key.suite, this.#deps.suites);
    try {
      for (const signature of signatures) {
        await this.challenge(message, signature.slice(0, pointBytes), key);
      }
      return forKey(this.#find(message).complete, key).message;
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      this.#deps.logger.debug({ code }, 'the signature of a large message was not verified');
      return undefined;
    }
  }

  async #pass(
    complete: CompleteMessage,
    groupCommitment: Uint8Array,
    key: KeyInfo,
  ): Promise<Uint8Array> {
    const hash = this.#hashing(key).challenge(groupCommitment, key.groupKey);
    for await (const part of complete.spooled.read()) hash.update(part);
    return new Uint8Array(hash.digest());
  }

  #hashing({ suite: name, name: keyName }: KeyInfo): StreamingHashes {
    const { streaming } = suiteOf(name, this.#deps.suites);
    if (streaming !== undefined) return streaming;
    throw new BzzzError('NOT_SUPPORTED', `key ${keyName} signs no messages above 1 MiB`, {
      why: `its suite is ${name}; only ed25519 signs longer ones`,
      hint: 'sign a digest of it instead, for instance its SHA-256',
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
      // Its failure is with the entry, and then nothing is on the disk.
      .catch(() => {});
  }

  /** @throws NOT_FOUND. */
  #find(message: HashedMessage): { name: string; entry: Entry; complete: CompleteMessage } {
    const hash = toHex(message.sha256);
    for (const [name, entry] of this.#entries) {
      const { complete } = entry;
      if (complete !== undefined && toHex(complete.hashes.sha256) === hash)
        return { name, entry, complete };
    }
    throw messageGone();
  }
}

const readersOf = ({ parties }: KeyInfo): Set<PeerId> =>
  new Set(parties.map(({ peerId }) => peerId));

const completeMessage = (spooled: Spooled, hashes: SpoolHashes): CompleteMessage => ({
  spooled,
  hashes: hashes.digest(),
  byKey: new Map(),
});

function forKey({ hashes, byKey }: CompleteMessage, { keyId }: KeyInfo): KeyMessage {
  const known = byKey.get(keyId);
  if (known !== undefined) return known;
  const challenges = new Map<string, Uint8Array>();
  const added: KeyMessage = { message: { ...hashes, challenges }, challenges, passes: new Map() };
  byKey.set(keyId, added);
  return added;
}

const messageGone = (): BzzzError =>
  new BzzzError('NOT_FOUND', 'the message is not on this host any more', {
    why: 'large messages are kept only while they are signed',
    hint: 'ask for the signature again',
  });

/**
 * Holders read a short message whole, and say what it is. In pieces it would pass for one that they
 * cannot read.
 * @throws REFUSED_BY_POLICY, BAD_MESSAGE.
 */
export function checkLength(key: KeyInfo, list: Uint8Array): void {
  const { size } = decodeMessageList(list);
  if (size <= LIMITS.signMessageBytes) {
    throw new BzzzError('BAD_MESSAGE', `a message of ${size} bytes came in pieces`);
  }
  checkSize(key, size);
}

/** Whom this host asks for the pieces: some hosts first, then the other holders. */
export const sourcesOf = (
  first: readonly PeerId[],
  { parties }: KeyInfo,
  self: PeerId,
): readonly PeerId[] =>
  [...new Set([...first, ...parties.map(({ peerId }) => peerId)])].filter((peer) => peer !== self);

/** Gets the parts of one message in order. */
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

  /** To be called once. */
  digest(): Omit<HashedMessage, 'challenges'> {
    return {
      length: this.#length,
      sha256: new Uint8Array(this.#sha256.digest()),
      head: this.#head,
      h4: new Uint8Array(this.#h4.digest()),
    };
  }
}
