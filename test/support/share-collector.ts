/**
 * Detects nonce reuse from network frames alone. It collects every signature share that was sent,
 * and uses the verification equation to find the commitment behind each. It does not rely on any
 * state machine.
 */
import type { ClusterId, PeerId, SessionId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { openEnvelope } from '../../src/base/envelope.ts';
import { isBadMessage } from '../../src/base/errors.ts';
import { isSigning, openProposal } from '../../src/mpc/proposal.ts';
import { partOf } from '../../src/mpc/protocols/sign/machine/items.ts';
import {
  type MessageOf,
  openAny,
  type PackageMessage,
  type Received,
} from '../../src/mpc/protocols/sign/machine/messages.ts';
import { packageId } from '../../src/mpc/protocols/sign/machine/package.ts';
import { TOPICS, wire } from '../../src/mpc/runtime/wire.ts';
import type { KeyInfo, SignProposal } from '../../src/mpc/types.ts';
import { frostSuiteOf } from '../../src/threshold/suites/index.ts';
import type { NonceCommitment } from '../../src/threshold/types.ts';
import type { SeenFrame } from './memory-net.ts';

/** Absent if a message is about all items of its session. */
type Items = readonly number[] | undefined;

/** One holder's concatenated commitments. */
interface Member extends Omit<NonceCommitment, 'index'> {
  readonly author: PeerId;
  readonly items?: Items;
}

interface Package {
  readonly sid: SessionId;
  readonly members: readonly Member[];
}

/** One holder's concatenated shares. */
interface Shares {
  readonly author: PeerId;
  readonly attempt: string;
  readonly items: Items;
  readonly bytes: Uint8Array;
}

export interface Collected {
  /** The number of distinct shares, by author, attempt, item and bytes. */
  readonly shares: number;
  /** The number of nonce points used by shares. Each commitment has two. */
  readonly commitments: number;
  readonly packages: number;
  /** The number of share messages whose signing package was not seen. These could not be checked. */
  readonly orphans: number;
  /** A description of each violation found. */
  readonly violations: readonly string[];
}

const attempt = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch (error) {
    // Many frames hold something else: other protocols' messages, garbage or replays.
    if (isBadMessage(error)) return undefined;
    throw error;
  }
};

export class ShareCollector {
  readonly #clusterId: ClusterId;
  readonly #packages = new Map<string, Package>();
  readonly #shares = new Map<string, Shares>();
  readonly #proposals = new Map<SessionId, SignProposal>();
  readonly #messages = new Map<SessionId, readonly Uint8Array[]>();

  constructor(clusterId: ClusterId) {
    this.#clusterId = clusterId;
  }

  /** Records the contents of a frame. */
  see({ topic, body }: Pick<SeenFrame, 'topic' | 'body'>): void {
    if (topic === TOPICS.message) {
      const read = attempt(() => wire.readMessage(body));
      if (read !== undefined) this.#envelope(read.envelope);
    } else if (topic === TOPICS.propose) {
      const read = attempt(() => wire.readPropose(body));
      if (read === undefined) return;
      const signed = attempt(() => openProposal(read.proposal, this.#clusterId));
      if (signed !== undefined && isSigning(signed)) {
        this.#proposals.set(signed.sid, signed.proposal);
        const messages = read.message === null ? read.messages : [read.message];
        if (messages !== undefined) this.#messages.set(signed.sid, messages);
      }
      if (read.first !== null) this.#envelope(read.first);
    }
  }

  #open(envelope: Uint8Array): Received | undefined {
    return attempt(() => openAny(envelope, { clusterId: this.#clusterId, open: openEnvelope }));
  }

  #envelope(envelope: Uint8Array): void {
    const received = this.#open(envelope);
    if (received === undefined) return;
    const { author, message } = received;
    if (message.kind === 'share') this.#share(author, message);
    else if (message.kind === 'package' || message.kind === 'pooled') {
      this.#package({ ...received, message });
    } else if (message.kind === 'blame') {
      // Evidence may contain messages that were never seen as frames.
      for (const part of Object.values(message.evidence)) {
        if (part instanceof Uint8Array) this.#envelope(part);
      }
    }
  }

  #share(author: PeerId, message: MessageOf<'share'>): void {
    const id = toHex(message.attempt);
    const name = `${author} ${id} ${message.items} ${toHex(message.share)}`;
    this.#shares.set(name, { author, attempt: id, items: message.items, bytes: message.share });
  }

  #package(received: Received<PackageMessage>): void {
    const { message } = received;
    const members =
      message.kind === 'pooled'
        ? message.pairs.map(({ holder, ...pair }) => ({
            ...pair,
            author: holder,
            items: message.items,
          }))
        : message.commitments.flatMap((envelope) => {
            const inner = this.#open(envelope);
            return inner?.message.kind === 'commitment'
              ? [{ ...inner.message, author: inner.author }]
              : [];
          });
    this.#packages.set(packageId(received), { sid: message.sid, members });
  }

  /** @param keys every epoch of every key. */
  check(keys: readonly KeyInfo[]): Collected {
    const violations: string[] = [];
    /** Maps each nonce point to the shares that used it. */
    const uses = new Map<string, Set<string>>();
    const distinct = new Set<string>();
    let orphans = 0;
    for (const { author, attempt: id, items, bytes } of this.#shares.values()) {
      const found = this.#packages.get(id);
      const messages = found && this.#messages.get(found.sid);
      const proposal = found && this.#proposals.get(found.sid);
      if (found === undefined || messages === undefined || proposal === undefined) {
        orphans++;
        continue;
      }
      const key = keys.find(
        ({ keyId, epoch }) => keyId === proposal.keyId && epoch === proposal.keyEpoch,
      );
      if (key === undefined) throw new Error(`no key of session ${found.sid}`);
      const suite = frostSuiteOf(key.suite);
      const all = [...proposal.items.keys()];
      for (const item of items ?? all) {
        const pick = (joined: Uint8Array, listed: readonly number[] = all): Uint8Array =>
          partOf(joined, listed.indexOf(item), listed.length);
        const list = found.members.map((member) => ({
          author: member.author,
          index: key.parties.find(({ peerId }) => peerId === member.author)?.index ?? 0,
          hiding: pick(member.hiding, member.items),
          binding: pick(member.binding, member.items),
        }));
        const own = list.find((member) => member.author === author);
        const [share, message] = [pick(bytes, items), messages[item]];
        const name = `${author} ${id} ${item} ${toHex(share)}`;
        if (distinct.has(name)) continue;
        distinct.add(name);
        if (!own || !message || !suite.verifySignatureShare(key, list, message, own.index, share)) {
          violations.push(`a share that was not made with its commitment: ${name}`);
          continue;
        }
        for (const point of [own.hiding, own.binding]) {
          const at = `${author} ${toHex(point)}`;
          uses.set(at, (uses.get(at) ?? new Set()).add(toHex(share)));
        }
      }
    }
    for (const [point, shares] of uses) {
      if (shares.size > 1) violations.push(`N1: ${point} is in ${shares.size} different shares`);
    }
    return {
      shares: distinct.size,
      commitments: uses.size,
      packages: this.#packages.size,
      orphans,
      violations,
    };
  }
}
