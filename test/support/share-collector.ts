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

interface Package {
  readonly sid: SessionId;
  readonly members: readonly (NonceCommitment & { readonly author: PeerId })[];
}

interface Share {
  readonly author: PeerId;
  readonly attempt: string;
  readonly bytes: Uint8Array;
}

export interface Collected {
  /** The number of distinct shares, by author, attempt and bytes. */
  readonly shares: number;
  /** The number of nonce points used by shares. Each commitment has two. */
  readonly commitments: number;
  readonly packages: number;
  /** The number of shares whose signing package was not seen. These could not be checked. */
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
  readonly #shares = new Map<string, Share>();
  readonly #proposals = new Map<SessionId, SignProposal>();
  readonly #messages = new Map<SessionId, Uint8Array>();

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
        if (read.message !== null) this.#messages.set(signed.sid, read.message);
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
    const name = `${author} ${id} ${toHex(message.share)}`;
    this.#shares.set(name, { author, attempt: id, bytes: message.share });
  }

  #package(received: Received<PackageMessage>): void {
    const { message } = received;
    const members =
      message.kind === 'pooled'
        ? message.pairs.map(({ holder, ...pair }) => ({ ...pair, author: holder, index: 0 }))
        : message.commitments.flatMap((envelope) => {
            const inner = this.#open(envelope);
            return inner?.message.kind === 'commitment'
              ? [{ ...inner.message, author: inner.author, index: 0 }]
              : [];
          });
    this.#packages.set(packageId(received), { sid: message.sid, members });
  }

  /** @param keys every epoch of every key. */
  check(keys: readonly KeyInfo[]): Collected {
    const violations: string[] = [];
    /** Maps each nonce point to the shares that used it. */
    const uses = new Map<string, Set<string>>();
    let orphans = 0;
    for (const [name, share] of this.#shares) {
      const found = this.#packages.get(share.attempt);
      const message = found && this.#messages.get(found.sid);
      const proposal = found && this.#proposals.get(found.sid);
      if (found === undefined || message === undefined || proposal === undefined) {
        orphans++;
        continue;
      }
      const key = keys.find(
        ({ keyId, epoch }) => keyId === proposal.keyId && epoch === proposal.keyEpoch,
      );
      if (key === undefined) throw new Error(`no key of session ${found.sid}`);
      const list = found.members.map((member) => ({
        ...member,
        index: key.parties.find(({ peerId }) => peerId === member.author)?.index ?? 0,
      }));
      const own = list.find(({ author }) => author === share.author);
      const suite = frostSuiteOf(key.suite);
      if (
        own === undefined ||
        !suite.verifySignatureShare(key, list, message, own.index, share.bytes)
      ) {
        violations.push(`a share that was not made with its commitment: ${name}`);
        continue;
      }
      for (const point of [own.hiding, own.binding]) {
        const at = `${share.author} ${toHex(point)}`;
        uses.set(at, (uses.get(at) ?? new Set()).add(toHex(share.bytes)));
      }
    }
    for (const [point, shares] of uses) {
      if (shares.size > 1) violations.push(`N1: ${point} is in ${shares.size} different shares`);
    }
    const { size } = this.#shares;
    return {
      shares: size,
      commitments: uses.size,
      packages: this.#packages.size,
      orphans,
      violations,
    };
  }
}
