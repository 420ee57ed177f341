/**
 * The key simulator's ground truth: everything that was actually signed about one key. That is its
 * configuration changes with the operators' consents, and its links (results of a key generation,
 * refresh or reshare) with the participants' statements. The checker relies only on this ledger,
 * and never asks the code under test whether a signature is valid.
 *
 * Hosts are named by letters. An honest host signs through `consent` and `attest`. The adversary
 * sees those signatures, and can sign as a faulty host at any time.
 */
import type { ClusterId, Epoch, KeyId, PeerId, SessionId } from '../../../src/base/brands.ts';
import { taggedHash } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import type { Signer } from '../../../src/base/ports.ts';
import {
  type AgreedChange,
  type Consent,
  createChange,
  type DecodedChange,
  signConsent,
} from '../../../src/mpc/certificate/consents.ts';
import { encodeCertificate, keyIdOf } from '../../../src/mpc/certificate/link.ts';
import { keygenDomain, type Statement } from '../../../src/mpc/certificate/statement.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import type { DkgProposal, KeyConfig, KeyInfo } from '../../../src/mpc/types.ts';
import { testKey } from '../../support/world.ts';
import { createSigner } from '../sessions/envelope.ts';

export const clusterId = 'c1'.repeat(32) as ClusterId;
export const NAMES: readonly string[] = [...'abcdef'];

/** Sorted by peer id, so that alphabetical order of names matches the order of peer ids. */
const SIGNERS = (await Promise.all(NAMES.map(testKey)))
  .map(createSigner)
  .sort((a, b) => (a.peerId < b.peerId ? -1 : 1));

const signerOf = (name: string): Signer => SIGNERS[NAMES.indexOf(name)] as Signer;
export const peerOf = (name: string): PeerId => signerOf(name).peerId;
const nameOf = (peer: PeerId): string => NAMES[SIGNERS.findIndex((s) => s.peerId === peer)] ?? '?';

export interface Holders {
  readonly threshold: number;
  /** In alphabetical order. */
  readonly holders: readonly string[];
}

/** A simplified key configuration, in which one number represents all the rules. */
export interface KeySpec extends Holders {
  readonly rules: number;
}

/** A configuration with its number of changes so far. `spec` is null for a retired key. */
export interface Config {
  readonly id: string;
  readonly number: number;
  readonly spec: KeySpec | null;
}

export interface Change {
  readonly from: Config & { readonly spec: KeySpec };
  readonly to: Config;
  readonly open: DecodedChange;
  /** The latest consent of each host that consented while it was honest. */
  readonly consents: Map<string, Consent>;
}

export interface Link extends Holders {
  readonly sid: SessionId;
  readonly epoch: number;
  /** The hosts that must sign: the new holders, then the departing holders that take part. */
  readonly participants: readonly string[];
  readonly previous: Link | undefined;
  /** The change that this reshare implements. */
  readonly change: Change | undefined;
  readonly proposal: Uint8Array;
  readonly statement: Statement;
  readonly hash: Uint8Array;
  /** The hosts that attested while they were honest, each with its configuration at that time. */
  readonly attested: Map<string, string>;
  /** Whether a participant has aborted the session. */
  isRefused: boolean;
}

export interface Dealing extends Holders {
  readonly participants: readonly string[];
  readonly dealers: readonly string[];
  readonly previous: Link;
  readonly proposer: string;
  readonly change?: Change | undefined;
  /** Set only for a forged link. The default is the epoch after `previous`. */
  readonly epoch?: number;
}

const holdersId = ({ threshold, holders }: Holders): string =>
  `${threshold}-of-${holders.join('')}`;

export const sameHolders = (a: Holders, b: Holders): boolean => holdersId(a) === holdersId(b);

export const configOf = (number: number, spec: KeySpec | null): Config => ({
  id: spec === null ? 'retired' : `#${number} ${holdersId(spec)} rules ${spec.rules}`,
  number,
  spec,
});

export const describeLink = (link: Link): string =>
  `epoch ${link.epoch} (${holdersId(link)}, session ${link.sid.slice(0, 4)})`;

const partiesOf = ({ holders }: Holders) =>
  holders.map((name, i) => ({ peerId: peerOf(name), index: i + 1, role: 'persistent' as const }));

export const keyConfigFor = (spec: KeySpec): KeyConfig => ({
  threshold: spec.threshold,
  parties: partiesOf(spec),
  requesters: spec.holders.map(peerOf),
  policy: 'auto',
  ...(spec.rules === 0 ? {} : { limits: { perMinute: spec.rules } }),
});

export const specOf = ({ threshold, parties, limits }: KeyConfig): KeySpec => ({
  threshold,
  holders: parties.map(({ peerId }) => nameOf(peerId)),
  rules: limits?.perMinute ?? 0,
});

/** Encodes a scalar of the toy suite, in which a point equals its discrete logarithm. */
function scalar(value: number): Uint8Array {
  const bytes = new Uint8Array(32);
  new DataView(bytes.buffer).setBigUint64(24, BigInt(value));
  return bytes;
}

export const textOfBytes = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

const STATEMENT_DOMAIN = keygenDomain(clusterId, 'statement');
/** All keys share this secret, so the links of two keys differ only in their key id. */
const SECRET = 42;

export class Ledger {
  readonly keyId: KeyId;
  readonly firstConfig: Config;
  readonly firstLink: Link;
  /** The link of every session that was started, oldest first. */
  readonly sessions: Link[] = [];
  readonly #faulty: ReadonlySet<string>;
  readonly #links = new Map<string, Link>();
  readonly #linksByShare = new Map<string, Link>();
  readonly #changesFrom = new Map<string, Change[]>();
  readonly #changesByBody = new Map<string, Change>();
  readonly #encoded = new Map<Link, Uint8Array>();
  readonly #forgedConsents = new Map<string, Uint8Array>();

  /**
   * Generates a key.
   * @param faulty the faulty hosts. The caller adds to this set over time.
   */
  constructor(name: string, spec: KeySpec, faulty: ReadonlySet<string>) {
    this.#faulty = faulty;
    this.firstConfig = configOf(0, spec);
    const { threshold, holders } = spec;
    const proposal = {
      ...this.#proposalHead(holders[0] as string, spec),
      kind: 'keygen',
      name,
      purpose: '',
      policy: 'auto',
    } as const;
    const fields = { epoch: 0, participants: holders, previous: undefined, change: undefined };
    this.firstLink = this.#link(proposal, { threshold, holders, ...fields });
    this.keyId = this.firstLink.statement.keyId;
    for (const holder of holders) this.attest(this.firstLink, holder, this.firstConfig);
    this.sessions.push(this.firstLink);
  }

  get changes(): readonly Change[] {
    return [...this.#changesByBody.values()];
  }

  /** Returns the change from one configuration to `spec`. A new change has no consents yet. */
  change(from: Config, spec: KeySpec | null): Change {
    if (from.spec === null) throw new Error('a retired key has no next change');
    const to = configOf(from.number + 1, spec);
    const rivals = this.changesFrom(from);
    const known = rivals.find((change) => change.to.id === to.id);
    if (known !== undefined) return known;
    const key = { keyId: this.keyId, ...keyConfigFor(from.spec) } as KeyInfo;
    const open = createChange(key, from.number, spec && keyConfigFor(spec));
    const change = { from: { ...from, spec: from.spec }, to, open, consents: new Map() };
    this.#changesFrom.set(from.id, [...rivals, change]);
    this.#changesByBody.set(textOfBytes(open.body), change);
    return change;
  }

  changesFrom(config: Config): readonly Change[] {
    return this.#changesFrom.get(config.id) ?? [];
  }

  changeOf(body: Uint8Array): Change | undefined {
    return this.#changesByBody.get(textOfBytes(body));
  }

  /** Records a consent by the operator of an honest host. */
  consent(change: Change, name: string, timeMs: number): void {
    if (timeMs <= (change.consents.get(name)?.timeMs ?? 0)) return;
    change.consents.set(name, signConsent(change.open.id, timeMs, clusterId, signerOf(name)));
  }

  /** Signs a consent as a faulty host, with any date. */
  forgeConsent({ open }: Change, name: string, timeMs: number): Uint8Array {
    if (!this.#faulty.has(name)) throw new Error(`the adversary cannot sign as ${name}`);
    const id = `${open.id} ${name} ${timeMs}`;
    const envelope =
      this.#forgedConsents.get(id) ??
      signConsent(open.id, timeMs, clusterId, signerOf(name)).envelope;
    this.#forgedConsents.set(id, envelope);
    return envelope;
  }

  /** Returns the holders whose consent to a change exists or can be forged. */
  supporters({ from, consents }: Change): readonly string[] {
    return from.spec.holders.filter((name) => consents.has(name) || this.#faulty.has(name));
  }

  isAgreed(change: Change): boolean {
    return this.supporters(change).length >= change.from.spec.threshold;
  }

  /** Returns a change with all available consents. Forged ones are dated `timeMs`. */
  withConsents(change: Change, timeMs: number): AgreedChange {
    const consents = this.supporters(change).map((name) =>
      this.#faulty.has(name)
        ? this.forgeConsent(change, name, timeMs)
        : (change.consents.get(name) as Consent).envelope,
    );
    return { body: change.open.body, consents };
  }

  /**
   * Returns, by id, the configurations that agreed changes lead to from `start`, including itself.
   */
  reachable(start: Config): ReadonlyMap<string, Config> {
    const found = new Map([[start.id, start]]);
    for (const config of found.values()) {
      for (const change of this.changesFrom(config)) {
        if (this.isAgreed(change)) found.set(change.to.id, change.to);
      }
    }
    return found;
  }

  /** Deals new shares of the same secret. Nobody has attested the link yet. */
  deal({
    threshold,
    holders,
    participants,
    dealers,
    previous,
    proposer,
    change,
    epoch,
  }: Dealing): Link {
    const witnesses = participants.filter((name) => !holders.includes(name));
    const fields = { epoch: epoch ?? previous.epoch + 1, previous, change };
    const proposal = {
      ...this.#proposalHead(proposer, { threshold, holders }),
      kind: 'reshare',
      keyId: this.keyId,
      keyEpoch: fields.epoch - 1,
      previous: previous.hash,
      dealers: dealers.map(peerOf),
      witnesses: witnesses.map(peerOf),
      removed: previous.holders.filter((name) => !participants.includes(name)).map(peerOf),
    } as const;
    return this.#link(proposal, {
      threshold,
      holders,
      participants: [...holders, ...witnesses],
      ...fields,
    });
  }

  /** Records that an honest host signed its statement while it had this configuration. */
  attest(link: Link, name: string, config: Config): void {
    link.attested.set(name, config.id);
  }

  /** Whether a host's statement exists or can be forged. */
  hasStatement(link: Link, name: string): boolean {
    return link.attested.has(name) || this.#faulty.has(name);
  }

  isComplete(link: Link): boolean {
    return link.participants.every((name) => this.hasStatement(link, name));
  }

  statement(link: Link, name: string): Uint8Array {
    if (!this.hasStatement(link, name)) throw new Error(`${name} has not attested the link`);
    return signerOf(name).seal(STATEMENT_DOMAIN, encode(link.statement));
  }

  /** Encodes a complete link for a certificate. */
  encode(link: Link): Uint8Array {
    const known = this.#encoded.get(link);
    if (known !== undefined) return known;
    const statements = link.participants.map((name) => this.statement(link, name));
    const bytes = encodeCertificate(link.proposal, statements);
    this.#encoded.set(link, bytes);
    return bytes;
  }

  linkOf(sid: string): Link | undefined {
    return this.#links.get(sid);
  }

  /**
   * Returns the link that a share belongs to. In the toy suite a share equals its verifying share.
   */
  linkOfShare(signingShare: Uint8Array): Link | undefined {
    return this.#linksByShare.get(textOfBytes(signingShare));
  }

  #proposalHead(proposer: string, holders: Holders) {
    return {
      v: 1,
      clusterId,
      proposer: peerOf(proposer),
      rosterEpoch: 1 as Epoch,
      ttlMs: 60_000,
      nonce: scalar(this.#links.size).slice(16),
      suite: 'ed25519',
      threshold: holders.threshold,
      parties: partiesOf(holders),
      requesters: holders.holders.map(peerOf),
    } as const;
  }

  #link(
    proposal: DkgProposal,
    fields: Holders & Pick<Link, 'epoch' | 'participants' | 'previous' | 'change'>,
  ): Link {
    const signer = signerOf(nameOf(proposal.proposer));
    const { sid, envelope } = signProposal(proposal, signer);
    const polynomial = Array.from({ length: fields.threshold }, (_, degree) =>
      degree === 0 ? SECRET : 1 + Number.parseInt(sid.slice(10 * degree, 10 * (degree + 1)), 16),
    );
    const valueAt = (x: number): number => polynomial.reduceRight((sum, c) => sum * x + c, 0);
    const groupKey = scalar(SECRET);
    const statement: Statement = {
      v: 1,
      sid,
      keyId: proposal.kind === 'keygen' ? keyIdOf(sid, groupKey) : proposal.keyId,
      groupKey,
      commitments: polynomial.map(scalar),
      verifyingShares: fields.holders.map((_, i) => scalar(valueAt(i + 1))),
      transcript: new Uint8Array(32),
    };
    const hash = taggedHash('bzzz/certificate/1', Buffer.from(sid, 'hex'), encode(statement));
    const link = {
      ...fields,
      sid,
      proposal: envelope,
      statement,
      hash,
      attested: new Map(),
      isRefused: false,
    };
    this.#links.set(sid, link);
    for (const share of statement.verifyingShares) this.#linksByShare.set(textOfBytes(share), link);
    return link;
  }
}
