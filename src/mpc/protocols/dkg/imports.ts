/**
 * Imports a key that exists elsewhere. Each holder's operator runs the same command with that
 * holder's own share. The last host finds that all others have theirs, and proposes. From there on
 * it is a key generation without its two rounds: every party stores its share, reads it back, and
 * signs a statement; the key exists once all statements do.
 *
 * | this node          | input                                | then                             |
 * | ------------------ | ------------------------------------ | -------------------------------- |
 * | -                  | its operator's files and terms       | imported; asks the other parties |
 * | imported           | all others have imported theirs      | proposes                         |
 * | imported           | another party proposes these terms   | takes part                       |
 * | imported           | other terms, or nothing was imported | refuses                          |
 * | imported           | it attests, 1 h, the end             | wipes the share                  |
 *
 * An imported share stays in memory until this node attests. After a restart, or if that session
 * fails, the operator imports it again.
 * @module
 */
import { z } from 'zod';
import type { PeerId, SessionId } from '../../../base/brands.ts';
import { fromHex, toHex } from '../../../base/bytes.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Cancel, KeyValue } from '../../../base/ports.ts';
import type { ImportedShare } from '../../keys/import-config.ts';
import { type ImportConfig, importConfigOf, importDigest } from '../../keys/import-config.ts';
import type { ShareStore } from '../../keys/share-store.ts';
import { copyShare, wipe } from '../../keys/sharefile.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { TOPICS, wire } from '../../runtime/wire.ts';
import type { KeygenProposal, SignedProposal } from '../../types.ts';

const IMPORT_TTL_MS = 3_600_000;
const MAX_IMPORTS = 64;

interface Imported extends ImportedShare {
  /** Of the terms. */
  readonly digest: string;
  readonly stop: Cancel;
}

interface ImportDeps extends Pick<PartyDeps, 'direct' | 'clock' | 'signer' | 'logger' | 'roster'> {
  readonly imports: KeyValue;
}

/** The last attempt that this host attested. It has all holders of earlier ones that are members. */
const rowSchema = z.object({
  sid: field.hash<SessionId>(),
  holders: z.array(field.peerId).max(LIMITS.parties),
});

/** The shares that operators of this node imported, one for each public key. */
export class ImportManager {
  readonly #deps: ImportDeps;
  readonly #imported = new Map<string, Imported>();

  constructor(deps: ImportDeps) {
    this.#deps = deps;
  }

  /** Running timers. */
  get timers(): number {
    return this.#imported.size;
  }

  /** Answers parties that ask whether their key was imported here too. */
  start(): void {
    this.#deps.direct.handle(TOPICS.imports, async (_from, bytes) => {
      const digest = toHex(wire.readImportRequest(bytes));
      return wire.importResponse([...this.#imported.values()].some((one) => one.digest === digest));
    });
  }

  /** Keeps a share, which belongs to the desk from now on. @throws BUSY when too many wait. */
  add(config: ImportConfig, { share, public: outcome }: ImportedShare): void {
    const { groupKey } = config.imported;
    this.drop(groupKey);
    if (this.#imported.size >= MAX_IMPORTS) {
      throw new BzzzError('BUSY', `${MAX_IMPORTS} keys wait to be imported already`);
    }
    const digest = importDigest(config);
    const stop = this.#deps.clock.after(IMPORT_TTL_MS, () => this.drop(groupKey));
    this.#imported.set(toHex(groupKey), { share, public: outcome, digest, stop });
  }

  /** The other parties that have not imported theirs, or that cannot be asked. */
  async missing(config: ImportConfig): Promise<readonly PeerId[]> {
    const { direct, signer, logger } = this.#deps;
    const query = wire.importRequest(fromHex(importDigest(config)) ?? new Uint8Array());
    const others = config.parties.filter((peer) => peer !== signer.peerId);
    const answers = await Promise.all(
      others.map(async (peer) => {
        try {
          return wire.readImportResponse(await direct.request(peer, TOPICS.imports, query));
        } catch (thrown) {
          const { code, message } = toBzzzError(thrown);
          logger.debug({ peer, code }, `a party was not asked about an import: ${message}`);
          return false;
        }
      }),
    );
    return others.filter((_, i) => answers[i] === false);
  }

  /** @throws REFUSED_BY_POLICY unless exactly these terms were imported here. */
  check(proposal: KeygenProposal): void {
    if (proposal.imported === undefined || this.#find(proposal) !== undefined) return;
    throw new BzzzError('REFUSED_BY_POLICY', `key ${proposal.name} was not imported here so`, {
      why: 'no operator of this node brought this key under these terms',
      hint: 'import the key on every holder, each with its own share and the same options',
      details: { rule: 'import' },
    });
  }

  /** A copy of the share for a session, which wipes it; undefined when nothing was imported. */
  shareFor(proposal: KeygenProposal): ImportedShare | undefined {
    const found = this.#find(proposal);
    if (found === undefined) return undefined;
    return { share: copyShare(found.share), public: found.public };
  }

  /**
   * Drops the share before this node attests. One import allows one statement: a faulty holder could
   * complete every attempt that has one, and each would be a key with rules of its own.
   * @throws as {@link check}.
   */
  async consume({ sid, proposal }: SignedProposal<KeygenProposal>): Promise<void> {
    this.check(proposal);
    if (proposal.imported === undefined) return;
    const { groupKey } = proposal.imported;
    this.drop(groupKey);
    const holders = proposal.parties.map(({ peerId }) => peerId);
    await this.#deps.imports.put(toHex(groupKey), encode({ sid, holders }), { sync: true });
  }

  /** Once the last attempt has completed, its holders have erased the shares of all earlier ones. */
  async completed(sid: SessionId, groupKey: Uint8Array): Promise<void> {
    const last = await this.#lastAttempt(groupKey);
    if (last?.sid === sid) await this.#deps.imports.del(toHex(groupKey));
  }

  /**
   * Erases the shares of all attempts but the last. Others can be on the disk only after an upgrade
   * from version 0.2 or a restore, neither of which has a record of the last attempt.
   */
  async eraseUnrecorded(shares: Pick<ShareStore, 'pending' | 'dropPending'>): Promise<void> {
    for (const { id, imported } of await shares.pending.list()) {
      if (imported === undefined || (await this.#lastAttempt(imported))?.sid === id) continue;
      await shares.dropPending(id);
      this.#deps.logger.info({ sessionId: id }, 'erased the share of an unfinished import');
    }
  }

  async #lastAttempt(groupKey: Uint8Array): Promise<z.infer<typeof rowSchema> | undefined> {
    const row = await this.#deps.imports.get(toHex(groupKey));
    return row && decode('an attempt to import a key', rowSchema, row, LIMITS.recordBytes);
  }

  /**
   * A holder of a failed attempt keeps its share until its operator imports the key again.
   * @throws CONFLICT if these terms leave out such a holder that is still a member.
   */
  async checkRetry({ imported, parties }: ImportConfig): Promise<void> {
    const holders = (await this.#lastAttempt(imported.groupKey))?.holders ?? [];
    const { members } = this.#deps.roster();
    const omitted = holders.filter((peer) => members.has(peer) && !parties.includes(peer));
    if (omitted.length === 0) return;
    throw new BzzzError(
      'CONFLICT',
      `an earlier attempt to import this key included ${omitted.join(', ')}`,
      {
        why: 'that attempt could still complete there, as a second key with rules of its own',
        hint: 'import with the same holders and reshare afterwards, or remove that host from the roster',
      },
    );
  }

  close(): void {
    for (const one of [...this.#imported.values()]) this.drop(one.public.groupKey);
  }

  /** Wipes the share that waits for this public key, if there is one. */
  drop(groupKey: Uint8Array): void {
    const found = this.#imported.get(toHex(groupKey));
    if (found === undefined) return;
    found.stop();
    wipe(found.share.signingShare);
    this.#imported.delete(toHex(groupKey));
  }

  #find(proposal: KeygenProposal): Imported | undefined {
    const config = importConfigOf(proposal);
    // The digest omits `ephemeral` and the fields of version 2, which no operator can give.
    if (config === undefined || proposal.v !== 1 || proposal.ephemeral) return undefined;
    const found = this.#imported.get(toHex(config.imported.groupKey));
    return found?.digest === importDigest(config) ? found : undefined;
  }
}
