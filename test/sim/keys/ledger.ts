/**
 * The record of everything that was really signed about one key: its changes with their consents,
 * and its links with their statements. The judge reads only this record, and never asks the
 * product whether a signature is valid.
 *
 * Hosts are named by letters. An honest host signs through `consent` and `attest`. The adversary
 * gets the envelopes of those calls, and can sign as a faulty host at any time.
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

/** Sorted by peer id, so that names in alphabetical order are also sorted peers. */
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

/** The terms of a key, with one number that stands for all its rules. */
export interface ShortTerms extends Holders {
  readonly rules: number;
}

/** A configuration: the number of changes so far, and the terms (null for a retired key). */
export interface Config {
  readonly id: string;
  readonly number: number;
  readonly terms: ShortTerms | null;
}

export interface Change {
  readonly from: Config & { readonly terms: ShortTerms };
  readonly to: Config;
  readonly open: DecodedChange;
  /** The consent with the latest date of each host that consented while it was honest. */
  readonly consents: Map<string, Consent>;
}

export interface Link extends Holders {
  readonly sid: SessionId;
  readonly epoch: number;
  /** Those who must sign: the holders, then the departing holders who take part. */
  readonly seats: readonly string[];
  readonly previous: Link | undefined;
  /** The change that a reshare carries out. */
  readonly change: Change | undefined;
  readonly proposal: Uint8Array;
  readonly statement: Statement;
  readonly hash: Uint8Array;
  /** The hosts that attested while they were honest, each with the configuration that it had. */
  readonly attested: Map<string, string>;
  /** Whether a participant has ended the session with a refusal. */
  isRefused: boolean;
}

export interface Dealing extends Holders {
  readonly seats: readonly string[];
  readonly dealers: readonly string[];
  readonly previous: Link;
  readonly proposer: string;
  readonly change?: Change | undefined;
  /** Only a forged link has another epoch than the one after `previous`. */
  readonly epoch?: number;
}

const holdersId = ({ threshold, holders }: Holders): string =>
  `${threshold}-of-${holders.join('')}`;

export const sameHolders = (a: Holders, b: Holders): boolean => holdersId(a) === holdersId(b);

export const configOf = (number: number, terms: ShortTerms | null): Config => ({
  id: terms === null ? 'retired' : `#${number} ${holdersId(terms)} rules ${terms.rules}`,
  number,
  terms,
});

export const describeLink = (link: Link): string =>
  `epoch ${link.epoch} (${holdersId(link)}, session ${link.sid.slice(0, 4)})`;

const partiesOf = ({ holders }: Holders) =>
  holders.map((name, i) => ({ peerId: peerOf(name), index: i + 1, role: 'persistent' as const }));

export const fullTerms = (terms: ShortTerms): KeyConfig => ({
  threshold: terms.threshold,
  parties: partiesOf(terms),
  requesters: terms.holders.map(peerOf),
  policy: 'auto',
  ...(terms.rules === 0 ? {} : { limits: { perMinute: terms.rules } }),
});

export const shortTerms = ({ threshold, parties, limits }: KeyConfig): ShortTerms => ({
  threshold,
  holders: parties.map(({ peerId }) => nameOf(peerId)),
  rules: limits?.perMinute ?? 0,
});

/** A scalar of the toy suite, in which a point is its own logarithm. */
function scalar(value: number): Uint8Array {
  const bytes = new Uint8Array(32);
  new DataView(bytes.buffer).setBigUint64(24, BigInt(value));
  return bytes;
}

export const textOfBytes = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

const STATEMENT_DOMAIN = keygenDomain(clusterId, 'statement');
/** All keys have this secret, so only the key id tells the links of two keys apart. */
const SECRET = 42;

export class Ledger {
  readonly keyId: KeyId;
  readonly firstConfig: Config;
  readonly firstLink: Link;
  /** All links for which a session ran, oldest first. */
  readonly sessions: Link[] = [];
  readonly #faulty: ReadonlySet<string>;
  readonly #links = new Map<string, Link>();
  readonly #linksByShare = new Map<string, Link>();
  readonly #changesFrom = new Map<string, Change[]>();
  readonly #changesByBody = new Map<string, Change>();
  readonly #encoded = new Map<Link, Uint8Array>();
  readonly #forgedConsents = new Map<string, Uint8Array>();

  /** Generates a key. @param faulty the faulty hosts; the caller adds to this set over time. */
  constructor(name: string, terms: ShortTerms, faulty: ReadonlySet<string>) {
    this.#faulty = faulty;
    this.firstConfig = configOf(0, terms);
    const { threshold, holders } = terms;
    const proposal = {
      ...this.#proposalHead(holders[0] as string, terms),
      kind: 'keygen',
      name,
      purpose: '',
      policy: 'auto',
    } as const;
    const place = { epoch: 0, seats: holders, previous: undefined, change: undefined };
    this.firstLink = this.#link(proposal, { threshold, holders, ...place });
    this.keyId = this.firstLink.statement.keyId;
    for (const holder of holders) this.attest(this.firstLink, holder, this.firstConfig);
    this.sessions.push(this.firstLink);
  }

  get changes(): readonly Change[] {
    return [...this.#changesByBody.values()];
  }

  /** The change from one configuration to these terms. Nobody has signed a new one. */
  change(from: Config, terms: ShortTerms | null): Change {
    if (from.terms === null) throw new Error('a retired key has no next change');
    const to = configOf(from.number + 1, terms);
    const rivals = this.changesFrom(from);
    const known = rivals.find((change) => change.to.id === to.id);
    if (known !== undefined) return known;
    const key = { keyId: this.keyId, ...fullTerms(from.terms) } as KeyInfo;
    const open = createChange(key, from.number, terms && fullTerms(terms));
    const change = { from: { ...from, terms: from.terms }, to, open, consents: new Map() };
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

  /** The operator of an honest host consents. */
  consent(change: Change, name: string, timeMs: number): void {
    if (timeMs <= (change.consents.get(name)?.timeMs ?? 0)) return;
    change.consents.set(name, signConsent(change.open.id, timeMs, clusterId, signerOf(name)));
  }

  /** A consent that the adversary signs, with any date. */
  forgeConsent({ open }: Change, name: string, timeMs: number): Uint8Array {
    if (!this.#faulty.has(name)) throw new Error(`the adversary cannot sign as ${name}`);
    const id = `${open.id} ${name} ${timeMs}`;
    const envelope =
      this.#forgedConsents.get(id) ??
      signConsent(open.id, timeMs, clusterId, signerOf(name)).envelope;
    this.#forgedConsents.set(id, envelope);
    return envelope;
  }

  /** The holders whose consent to a change exists, or can be forged. */
  supporters({ from, consents }: Change): readonly string[] {
    return from.terms.holders.filter((name) => consents.has(name) || this.#faulty.has(name));
  }

  isAgreed(change: Change): boolean {
    return this.supporters(change).length >= change.from.terms.threshold;
  }

  /** A change with every consent that anybody can show. Forged ones are dated `timeMs`. */
  withConsents(change: Change, timeMs: number): AgreedChange {
    const consents = this.supporters(change).map((name) =>
      this.#faulty.has(name)
        ? this.forgeConsent(change, name, timeMs)
        : (change.consents.get(name) as Consent).envelope,
    );
    return { body: change.open.body, consents };
  }

  /** The configurations to which agreed changes lead from this one, itself included, by id. */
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
  deal({ threshold, holders, seats, dealers, previous, proposer, change, epoch }: Dealing): Link {
    const witnesses = seats.filter((name) => !holders.includes(name));
    const place = { epoch: epoch ?? previous.epoch + 1, previous, change };
    const proposal = {
      ...this.#proposalHead(proposer, { threshold, holders }),
      kind: 'reshare',
      keyId: this.keyId,
      keyEpoch: place.epoch - 1,
      previous: previous.hash,
      dealers: dealers.map(peerOf),
      witnesses: witnesses.map(peerOf),
      removed: previous.holders.filter((name) => !seats.includes(name)).map(peerOf),
    } as const;
    return this.#link(proposal, {
      threshold,
      holders,
      seats: [...holders, ...witnesses],
      ...place,
    });
  }

  /** An honest host signs its statement, while it has this configuration. */
  attest(link: Link, name: string, config: Config): void {
    link.attested.set(name, config.id);
  }

  /** Whether the statement of a host exists, or can be forged. */
  hasStatement(link: Link, name: string): boolean {
    return link.attested.has(name) || this.#faulty.has(name);
  }

  isComplete(link: Link): boolean {
    return link.seats.every((name) => this.hasStatement(link, name));
  }

  statement(link: Link, name: string): Uint8Array {
    if (!this.hasStatement(link, name)) throw new Error(`${name} has not attested the link`);
    return signerOf(name).seal(STATEMENT_DOMAIN, encode(link.statement));
  }

  /** A complete link, as a certificate contains it. */
  encode(link: Link): Uint8Array {
    const known = this.#encoded.get(link);
    if (known !== undefined) return known;
    const statements = link.seats.map((name) => this.statement(link, name));
    const bytes = encodeCertificate(link.proposal, statements);
    this.#encoded.set(link, bytes);
    return bytes;
  }

  linkOf(sid: string): Link | undefined {
    return this.#links.get(sid);
  }

  /** The link that a share belongs to. In the toy suite a share equals its verifying share. */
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
    place: Holders & Pick<Link, 'epoch' | 'seats' | 'previous' | 'change'>,
  ): Link {
    const signer = signerOf(nameOf(proposal.proposer));
    const { sid, envelope } = signProposal(proposal, signer);
    const polynomial = Array.from({ length: place.threshold }, (_, degree) =>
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
      verifyingShares: place.holders.map((_, i) => scalar(valueAt(i + 1))),
      transcript: new Uint8Array(32),
    };
    const hash = taggedHash('bzzz/certificate/1', Buffer.from(sid, 'hex'), encode(statement));
    const link = {
      ...place,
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
