/**
 * Anti-entropy for the whole key ring, so that every host lists all keys. A host pulls the
 * certificates that it lacks when a peer connects, and when a session names a key or epoch that it
 * does not know. The key ring treats each certificate as evidence, regardless of its sender.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { compareText, equalBytes } from '../../base/bytes.ts';
import { toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import { CERTS_ANSWER_BYTES, type KnownKey, TOPICS, wire } from '../runtime/wire.ts';
import type { KeyStates } from './key-states.ts';

/** Maximum number of pages in one pull: enough for a full key ring of the largest certificates. */
const PAGES = (4 * LIMITS.keys * LIMITS.recordBytes) / CERTS_ANSWER_BYTES;

type ExchangeDeps = Pick<PartyDeps, 'direct' | 'keyring' | 'tags' | 'logger' | 'emit'>;

export interface ExchangeHooks {
  readonly states: Pick<KeyStates, 'received'>;
  /** Handles the statement of a single host that a key is retired. */
  readonly retired: (envelope: Uint8Array) => Promise<void>;
}

/** The progress of one pull. */
interface Pull {
  readonly peer: PeerId;
  /** The keys for which the peer has sent a certificate. */
  readonly seen: Set<KeyId>;
  /** The first refusal, and the number of refusals; they are logged once per pull. */
  refused?: { readonly first: string; readonly count: number };
}

const byId = (entries: readonly KeyEntry[]): readonly KeyEntry[] =>
  entries.toSorted((a, b) => compareText(a.key.keyId, b.key.keyId));

/** Identifies a configuration and a link. 128 bits keep a full list of keys within one frame. */
const digestOf = ({ configHash, key }: KeyEntry): string =>
  configHash.slice(0, 16) + key.sid.slice(0, 16);

/** Requests certificates from peers, and answers their requests. */
export class CertificateExchange {
  readonly #deps: ExchangeDeps;
  readonly #hooks: ExchangeHooks;
  readonly #running = new Map<PeerId, Promise<void>>();
  /** The protocol version of the last pull from each peer. */
  readonly #pulledWith = new Map<PeerId, number>();

  constructor(deps: ExchangeDeps, hooks: ExchangeHooks) {
    this.#deps = deps;
    this.#hooks = hooks;
  }

  start(): void {
    this.#deps.direct.handle(TOPICS.certificates, async (from, body) => this.#answer(from, body));
  }

  /**
   * Learns the certificates that `peer` has and this host lacks. One pull per peer at a time; a
   * peer that does not answer is asked again when it connects.
   */
  pull(peer: PeerId): Promise<void> {
    const running = this.#running.get(peer);
    if (running !== undefined) return running;
    const { logger } = this.#deps;
    this.#pulledWith.set(peer, this.#versionOf(peer));
    const pull: Pull = { peer, seen: new Set() };
    const work = this.#pull(pull)
      .catch((error: unknown) => {
        const { code, message } = toBzzzError(error);
        logger.debug({ peer, code }, `no certificates: ${message}`);
      })
      .finally(() => {
        this.#running.delete(peer);
        this.announced(peer);
        if (pull.refused !== undefined)
          logger.info({ peer, ...pull.refused }, 'refused keys that a member sent');
      });
    this.#running.set(peer, work);
    return work;
  }

  /**
   * Pulls again if a peer has other tags than at the last pull. A stream often opens before the
   * peer's announcement arrives, and the older protocol misses rival links and changes.
   */
  announced(peer: PeerId): void {
    const last = this.#pulledWith.get(peer);
    if (last === undefined || last === this.#versionOf(peer)) return;
    if (this.#deps.direct.connected().includes(peer)) void this.pull(peer);
  }

  #versionOf(peer: PeerId): number {
    const { tags } = this.#deps;
    if (tags.supports(peer, 'keys/3')) return 3;
    return tags.supports(peer, 'keys/2') ? 2 : 1;
  }

  async #pull(pull: Pull): Promise<void> {
    const { direct } = this.#deps;
    const { peer, seen } = pull;
    const isPaged = this.#versionOf(peer) === 3;
    let after: KeyId | undefined;
    for (let page = 0; page < PAGES; page++) {
      const request = isPaged ? this.#pageRequest(after) : this.#olderRequest(pull);
      const answer = wire.readCertsAnswer(await direct.request(peer, TOPICS.certificates, request));
      const before = seen.size;
      for (const certificate of answer.certificates) await this.#learn(certificate, pull);
      for (const envelope of answer.retirements) {
        await this.#hooks.retired(envelope).catch((thrown: unknown) => refuse(thrown, pull));
      }
      if (!answer.more) return;
      // A peer that promises more without making progress would keep this going.
      const isStuck = isPaged ? (answer.next ?? '') <= (after ?? '') : seen.size === before;
      if (isStuck) return;
      after = answer.next;
    }
  }

  /** Lists this host's keys in the order of their ids, from a cursor. */
  #pageRequest(after: KeyId | undefined): Uint8Array {
    const rest = byId(this.#deps.keyring.list()).filter(({ key }) => key.keyId > (after ?? ''));
    const page = rest.slice(0, LIMITS.keys);
    const upTo = rest.length > page.length ? page.at(-1)?.key.keyId : undefined;
    const known = page.filter(isListed).map((entry) => ({
      ...knownKey(entry),
      changes: entry.changeCount,
      digest: digestOf(entry),
    }));
    return wire.certsRequest(known, { after: after ?? null, upTo: upTo ?? null });
  }

  /** Older hosts have no cursor, so the keys that they have sent are listed as up to date. */
  #olderRequest({ peer, seen }: Pull): Uint8Array {
    const { keyring, tags } = this.#deps;
    const seq = (rank: number) => (rank > 0 && tags.supports(peer, 'keys/2') ? { seq: rank } : {});
    const known = new Map<KeyId, KnownKey>(
      keyring
        .list()
        .filter(isListed)
        .map((entry) => [entry.key.keyId, { ...knownKey(entry), ...seq(entry.order[1]) }]),
    );
    for (const keyId of seen) {
      const retired = known.get(keyId)?.retired ?? false;
      known.set(keyId, {
        keyId,
        retired,
        epoch: Number.MAX_SAFE_INTEGER,
        ...seq(Number.MAX_SAFE_INTEGER),
      });
    }
    return wire.certsRequest([...known.values()].slice(0, LIMITS.keys));
  }

  /** @throws BAD_MESSAGE, which ends the pull: no honest host sends a malformed certificate. */
  async #learn(certificate: Uint8Array, pull: Pull): Promise<void> {
    const { keyring, logger, emit } = this.#deps;
    const { peer: from, seen } = pull;
    try {
      const { entry, added } = await keyring.add(certificate, { from });
      const { keyId, name, epoch } = entry.key;
      if (added) {
        logger.info({ keyId, name, epoch, peer: from }, 'learned a key');
        emit('key.learned', { keyId, name, epoch, from });
      }
      seen.add(keyId);
      if (equalBytes(entry.certificate, certificate) && !entry.isRestored) return;
      await this.#hooks.states.received(keyId, from, certificate);
    } catch (thrown) {
      const { code, message, details } = toBzzzError(thrown);
      if (code === 'BAD_MESSAGE') {
        logger.warn(
          { peer: from, code, hint: FAULTY },
          `a member sent an invalid certificate: ${message}`,
        );
        throw thrown;
      }
      refuse(thrown, pull);
      if (typeof details.keyId === 'string') seen.add(details.keyId as KeyId);
    }
  }

  #answer(from: PeerId, body: Uint8Array): Uint8Array {
    const { keyring, tags } = this.#deps;
    const { known, range } = wire.readCertsRequest(body);
    const { after = null, upTo = null } = range ?? {};
    const readsVersion3 = range !== undefined || tags.supports(from, 'keys/2');
    const certificates: Uint8Array[] = [];
    const retirements: Uint8Array[] = [];
    const page = (more: boolean, next: KeyId | null): Uint8Array =>
      wire.certsAnswer({ certificates, retirements, more, ...(range && next ? { next } : {}) });
    let size = 0;
    let last: KeyId | null = null;
    for (const entry of byId(keyring.list())) {
      const { keyId } = entry.key;
      if ((after !== null && keyId <= after) || (upTo !== null && keyId > upTo)) continue;
      const theirs = known.get(keyId);
      const isWanted =
        range === undefined
          ? entry.isPortable && (readsVersion3 || !entry.isVersion3) && outranks(entry, theirs)
          : mayHaveNews(entry, theirs);
      const isInCertificate = readsVersion3 && entry.state.retired !== undefined;
      const statement = theirs?.retired || isInCertificate ? undefined : entry.retirement?.envelope;
      size += (isWanted ? entry.certificate.length : 0) + (statement?.length ?? 0);
      if (size > CERTS_ANSWER_BYTES) return page(true, last);
      if (isWanted) certificates.push(entry.certificate);
      if (statement !== undefined) retirements.push(statement);
      last = keyId;
    }
    return page(upTo !== null, upTo);
  }
}

const FAULTY = 'if it happens again, remove that member: `bzzz roster remove PEER`';

/** A restored key is requested like an unknown one, so that each peer shows its state. */
const isListed = ({ isRestored }: KeyEntry): boolean => !isRestored;

const knownKey = ({ key: { keyId, epoch }, retirement }: KeyEntry): KnownKey => ({
  keyId,
  epoch,
  retired: retirement !== undefined,
});

/** Whether a host without the tag `keys/3` would rank this certificate above its own. */
const outranks = ({ order: [epoch, seq] }: KeyEntry, theirs: KnownKey | undefined): boolean =>
  (theirs?.epoch ?? -1) < epoch || (theirs?.seq ?? 0) < seq;

/** Whether the states differ, unless the requester is simply ahead: then this host pulls from it. */
function mayHaveNews(entry: KeyEntry, theirs: KnownKey | undefined): boolean {
  if (theirs === undefined) return true;
  const epochs = theirs.epoch - entry.key.epoch;
  const changes = (theirs.changes ?? 0) - entry.changeCount;
  const isAhead = epochs >= 0 && changes >= 0 && epochs + changes > 0;
  return !isAhead && theirs.digest !== digestOf(entry);
}

/** Counts an error that concerns one key, so that the others are still learned. */
function refuse(thrown: unknown, pull: Pull): void {
  const { code, message } = toBzzzError(thrown);
  if (code === 'DISK_FAILED' || code === 'INTERNAL') throw thrown;
  pull.refused = { first: pull.refused?.first ?? message, count: (pull.refused?.count ?? 0) + 1 };
}
