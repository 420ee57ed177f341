/**
 * Fake signatures and a roster chain without cryptography, for fast simulation. A signature is a
 * handle into a table that only the signing functions fill, so it cannot be forged or altered.
 * Signing the same content twice gives equal bytes, as with Ed25519.
 *
 * The chain applies the real rules of roster/membership.ts and roster/endorsement.ts, so endorsements
 * are real signatures. A hash covers `prev` and so identifies a whole chain. All nodes therefore
 * share one tree of links, and each points to its own head.
 */
import type { ClusterId, Epoch, PeerId, Term } from '../../src/base/brands.ts';
import { equalBytes } from '../../src/base/bytes.ts';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import type { ElectionCrypto, RosterFacts, Vote } from '../../src/election/machine/types.ts';
import { rosterFacts } from '../../src/election/machine-adapters.ts';
import type { Chain } from '../../src/roster/chain.ts';
import type { Change, EntryBody } from '../../src/roster/entry.ts';
import type { Policy } from '../../src/roster/genesis.ts';
import {
  applyChange,
  checkRecover,
  type Membership,
  mutableCopy,
} from '../../src/roster/membership.ts';
import { keptTerm, recoveryBody } from '../../src/roster/recovery-rules.ts';

/** A node of the tree, which also stands for the chain that ends in it. */
export interface Link {
  readonly epoch: Epoch;
  readonly hash: Uint8Array;
  /** null for the genesis. */
  readonly body: EntryBody | null;
  readonly parent: Link | null;
  readonly membership: Membership;
  /** The parts of a real chain that the rules for changes and endorsements read. */
  readonly chain: Chain;
  readonly facts: RosterFacts;
  /** One certified encoding of the entry, for sending to peers. */
  readonly bytes: Uint8Array | null;
}

export interface ToyEntry {
  readonly body: EntryBody;
  readonly hash: Uint8Array;
  readonly ballot: Term;
  readonly signers: readonly PeerId[];
}

export interface ToySignature {
  readonly hash: Uint8Array;
  readonly ballot: Term;
  readonly signer: PeerId;
}

type Kind = 'vote' | 'hash' | 'signature' | 'entry';
const KINDS: readonly Kind[] = ['vote', 'hash', 'signature', 'entry'];
const HANDLE_BYTES = 4;

export const CLUSTER_ID = '00'.repeat(32) as ClusterId;
const POLICY: Policy = { maxMembers: 64, maxVoters: 7 };

/** The quorum size. It is computed separately here so that a bug in the real one is detected. */
export const majorityOf = (voters: number): number => (voters >> 1) + 1;

const bad = (message: string): never => {
  throw new BzzzError('BAD_MESSAGE', message);
};

export class Toy {
  readonly genesis: Link;
  readonly #tables: Record<Kind, unknown[]> = { vote: [], hash: [], signature: [], entry: [] };
  readonly #interned = new Map<string, Uint8Array>();
  readonly #hashes = new WeakMap<EntryBody, Uint8Array>();
  readonly #links = new Map<number, Link>();

  constructor(founder: PeerId) {
    const member = {
      peerId: founder,
      role: 'persistent',
      voter: true,
      noVoter: false,
      since: 0 as Epoch,
    } as const;
    const membership: Membership = {
      members: new Map([[founder, member]]),
      voters: [founder],
      removed: new Map(),
      formerMembers: new Map(),
      invitations: new Map(),
      recoveries: [],
    };
    const hash = this.#intern('hash', 'genesis', null);
    this.genesis = linkOf(null, hash, null, membership, null);
  }

  /** Returns the fake signing functions of one node. */
  cryptoOf(self: PeerId): ElectionCrypto {
    return {
      signVote: (vote) =>
        this.#intern('vote', `${self} ${vote.term} ${vote.epoch} ${vote.candidate}`, {
          ...vote,
          voter: self,
        }),
      openVote: (bytes) => this.openVote(bytes),
      signEntry: (body, ballot) => this.sign(self, body, ballot),
      openSignature: (body, ballot, bytes) => {
        const signature = this.openSignature(bytes);
        if (signature.ballot !== ballot) bad('a signature under another ballot');
        if (!equalBytes(signature.hash, this.hash(body))) bad('a signature over another body');
        return signature.signer;
      },
      hash: (body) => this.hash(body),
      assemble: (body, ballot, signatures) => this.assemble(body, ballot, signatures),
    };
  }

  openVote(bytes: Uint8Array): Vote & { readonly voter: PeerId } {
    return this.#open('vote', bytes) as Vote & { readonly voter: PeerId };
  }

  openSignature(bytes: Uint8Array): ToySignature {
    return this.#open('signature', bytes) as ToySignature;
  }

  openEntry(bytes: Uint8Array): ToyEntry {
    return this.#open('entry', bytes) as ToyEntry;
  }

  /** Returns the body that was hashed to `hash`. */
  bodyOf(hash: Uint8Array): EntryBody {
    return this.#open('hash', hash) as EntryBody;
  }

  sign(signer: PeerId, body: EntryBody, ballot: Term): Uint8Array {
    const hash = this.hash(body);
    const what = `${signer} ${indexOf(hash)} ${ballot}`;
    return this.#intern('signature', what, { hash, ballot, signer });
  }

  /** Hashes by content, so equal bodies have the same hash. */
  hash(body: EntryBody): Uint8Array {
    const known = this.#hashes.get(body);
    if (known !== undefined) return known;
    const { epoch, term, prev, change, time, invitationId = '' } = body;
    const text = `${epoch} ${term} ${indexOf(prev)} ${time} ${invitationId} ${changeText(change)}`;
    const hash = this.#intern('hash', text, body);
    this.#hashes.set(body, hash);
    return hash;
  }

  assemble(body: EntryBody, ballot: Term, signatures: readonly Uint8Array[]): Uint8Array {
    const hash = this.hash(body);
    const signers = signatures.map((bytes) => {
      const signature = this.openSignature(bytes);
      if (signature.ballot !== ballot || !equalBytes(signature.hash, hash))
        bad('foreign signature');
      return signature.signer;
    });
    signers.sort();
    const what = `${indexOf(hash)} ${ballot} ${signers.join()}`;
    return this.#intern('entry', what, { body, hash, ballot, signers });
  }

  /**
   * Appends an entry by the rules of roster/chain.ts.
   * @returns the extended chain, or `head` itself if it already has the entry.
   * @throws BAD_MESSAGE or ROSTER_FORK.
   */
  extend(head: Link, bytes: Uint8Array): Link {
    const entry = this.openEntry(bytes);
    const { epoch, prev, term, change, invitationId, endorsements } = entry.body;
    if (epoch > head.epoch + 1) bad(`epoch ${epoch}: the chain ends at ${head.epoch}`);
    if (epoch <= head.epoch) return this.#known(head, entry);
    if (!equalBytes(prev, head.hash)) bad(`epoch ${epoch}: does not follow the head`);
    if (term < head.facts.term) bad(`epoch ${epoch}: term ${term} after ${head.facts.term}`);
    verifySigners(entry, head.membership.voters);
    const existing = this.#links.get(indexOf(entry.hash));
    if (existing !== undefined) return existing;
    try {
      head.facts.check(change, invitationId, endorsements);
    } catch (thrown) {
      bad(`epoch ${epoch}: ${toBzzzError(thrown).message}`);
    }
    return this.#append(head, entry.body, bytes);
  }

  /** Appends a recovery. `extend` refuses it, so only the hosts that are given this link consent. */
  recover(head: Link, voters: readonly PeerId[], isRollback = false): Link {
    const { view } = head.chain;
    const term = isRollback ? keptTerm(view.term) : view.term;
    const body = recoveryBody({ ...view, term }, head.body?.time ?? 0, voters);
    checkRecover(head.membership, POLICY, body.change);
    return this.#append(head, body, null, (head.facts.branch ?? 0) + Number(isRollback));
  }

  #append(head: Link, body: EntryBody, bytes: Uint8Array | null, branch = head.facts.branch): Link {
    const membership = mutableCopy(head.membership);
    applyChange(membership, body.epoch, body.change, body.invitationId);
    const link = linkOf(head, this.hash(body), body, membership, bytes, branch);
    this.#links.set(indexOf(link.hash), link);
    return link;
  }

  /** Appends an entry signed by all voters. Used to build the initial roster. */
  grow(head: Link, change: Change, endorsements?: readonly Uint8Array[]): Link {
    const body: EntryBody = {
      v: 1,
      epoch: (head.epoch + 1) as Epoch,
      term: 0 as Term,
      prev: head.hash,
      change,
      ...(endorsements && { endorsements }),
      time: 0,
    };
    const ballot = 0 as Term;
    const signatures = head.membership.voters.map((voter) => this.sign(voter, body, ballot));
    return this.extend(head, this.assemble(body, ballot, signatures));
  }

  #known(head: Link, entry: ToyEntry): Link {
    const here = ancestor(head, entry.body.epoch);
    if (equalBytes(here.hash, entry.hash)) return head;
    if (here.parent === null || !equalBytes(entry.body.prev, here.parent.hash)) {
      bad(`epoch ${entry.body.epoch}: follows an entry unknown here`);
    }
    verifySigners(entry, (here.parent as Link).membership.voters);
    throw new BzzzError('ROSTER_FORK', `two entries of epoch ${entry.body.epoch}`);
  }

  #intern(kind: Kind, text: string, content: unknown): Uint8Array {
    const key = `${kind} ${text}`;
    const known = this.#interned.get(key);
    if (known !== undefined) return known;
    const table = this.#tables[kind];
    const index = table.push(content) - 1;
    const bytes = Uint8Array.of(KINDS.indexOf(kind), index & 255, (index >> 8) & 255, index >> 16);
    this.#interned.set(key, bytes);
    return bytes;
  }

  #open(kind: Kind, bytes: Uint8Array): unknown {
    if (bytes.length !== HANDLE_BYTES || KINDS[bytes[0] ?? 255] !== kind) bad(`no ${kind}`);
    return this.#tables[kind][indexOf(bytes)] ?? bad(`no such ${kind}`);
  }
}

/** Returns the link at `epoch` in the chain that ends in `head`. */
export function ancestor(head: Link, epoch: number): Link {
  let link = head;
  while (link.epoch > epoch && link.parent !== null) link = link.parent;
  return link;
}

/** Whether the chain that ends in `head` contains `link`. */
export const contains = (head: Link, link: Link): boolean => ancestor(head, link.epoch) === link;

/** Returns the table index that a handle encodes. */
export const indexOf = (handle: Uint8Array): number =>
  (handle[1] ?? 0) | ((handle[2] ?? 0) << 8) | ((handle[3] ?? 0) << 16);

export const changeText = (change: Change): string =>
  'peer' in change ? `${change.kind} ${change.peer}` : change.kind;

function verifySigners(entry: ToyEntry, voters: readonly PeerId[]): void {
  const { body, ballot, signers } = entry;
  if (ballot < body.term) bad(`epoch ${body.epoch}: ballot ${ballot} under term ${body.term}`);
  if (new Set(signers).size !== signers.length) bad(`epoch ${body.epoch}: signed twice`);
  if (!signers.every((signer) => voters.includes(signer))) bad(`epoch ${body.epoch}: no voter`);
  const need = majorityOf(voters.length);
  if (signers.length < need) bad(`epoch ${body.epoch}: ${signers.length} of ${need} signatures`);
}

function linkOf(
  parent: Link | null,
  hash: Uint8Array,
  body: EntryBody | null,
  membership: Membership,
  bytes: Uint8Array | null,
  branch = 0,
): Link {
  const epoch = body?.epoch ?? (0 as Epoch);
  const chain = {
    genesis: parent?.chain.genesis ?? { clusterId: CLUSTER_ID, policy: POLICY, hash },
    links:
      parent === null
        ? []
        : [...parent.chain.links, { entry: { body, hash }, voters: parent.facts.voters }],
    ...(branch > 0 && { rollback: { serial: branch, epoch: 0, without: [], dropped: [] } }),
    membership,
    view: { ...membership, epoch, term: body?.term ?? 0, head: hash },
  } as unknown as Chain;
  return { epoch, hash, body, parent, membership, chain, facts: rosterFacts(() => chain)(), bytes };
}
