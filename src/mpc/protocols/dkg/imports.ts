/**
 * Holds imported shares until the import completes. To import a FROST key that was generated
 * elsewhere, the operator of each holder (a host that is to hold a share) runs the same command
 * with that host's share. The last host finds that all others are ready, and proposes a key
 * generation without the two DKG rounds. Each participant stores its share, reads it back and
 * attests, which means that it signs the key's public values. The key exists once all have
 * attested. Until then, the stored shares are called pending.
 *
 * A host joins that session only if its own operator imported the key with exactly the proposed
 * configuration. The imported share stays in memory until the host attests, for at most one hour.
 * After a restart or a failed session, the operator must import it again.
 *
 * The records of attempts also cover imports of private keys (import-private-key.ts).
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
import { copyShare } from '../../keys/sharefile.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { TOPICS, wire } from '../../runtime/wire.ts';
import type { KeygenProposal, SignedProposal } from '../../types.ts';

const IMPORT_TTL_MS = 3_600_000;
const MAX_IMPORTS = 64;

interface Imported extends ImportedShare {
  /** The digest of the key configuration that the operator gave. */
  readonly digest: string;
  readonly stop: Cancel;
}

interface ImportDeps extends Pick<PartyDeps, 'direct' | 'clock' | 'signer' | 'log' | 'roster'> {
  readonly imports: KeyValue;
}

/**
 * For one public key, the last import attempt that this host attested. `holders` includes all
 * holders of earlier attempts, except those that have left the cluster (see `checkRetry`).
 */
const rowSchema = z.object({
  sid: field.hash<SessionId>(),
  holders: z.array(field.peerId).max(LIMITS.parties),
});

interface Attempt {
  readonly imported: { readonly groupKey: Uint8Array };
  readonly parties: readonly PeerId[];
}

/** Holds at most one imported share for each public key. */
export class ImportManager {
  readonly #deps: ImportDeps;
  readonly #imported = new Map<string, Imported>();

  constructor(deps: ImportDeps) {
    this.#deps = deps;
  }

  get timers(): number {
    return this.#imported.size;
  }

  /** Starts responding to peers that ask whether a key has been imported here too. */
  start(): void {
    this.#deps.direct.handle(TOPICS.imports, async (_from, bytes) => {
      const digest = toHex(wire.readImportRequest(bytes));
      return wire.importResponse([...this.#imported.values()].some((one) => one.digest === digest));
    });
  }

  /**
   * Takes ownership of a share, which `drop` wipes later.
   * @throws BUSY if too many imports are waiting.
   */
  add(config: ImportConfig, { share, public: outcome }: ImportedShare): void {
    const { groupKey } = config.imported;
    this.drop(groupKey);
    if (this.#imported.size >= MAX_IMPORTS) {
      throw new BzzzError('BUSY', `${MAX_IMPORTS} key imports are already pending`);
    }
    const digest = importDigest(config);
    const stop = this.#deps.clock.after(IMPORT_TTL_MS, () => this.drop(groupKey));
    this.#imported.set(toHex(groupKey), { share, public: outcome, digest, stop });
  }

  /** Returns the other holders that have not imported their shares or cannot be reached. */
  async missing(config: ImportConfig): Promise<readonly PeerId[]> {
    const { direct, signer, log } = this.#deps;
    const query = wire.importRequest(fromHex(importDigest(config)) ?? new Uint8Array());
    const others = config.parties.filter((peer) => peer !== signer.peerId);
    const responses = await Promise.all(
      others.map(async (peer) => {
        try {
          return wire.readImportResponse(await direct.request(peer, TOPICS.imports, query));
        } catch (thrown) {
          const { code, message } = toBzzzError(thrown);
          log.debug({ peer, code }, `failed to query import status of another holder: ${message}`);
          return false;
        }
      }),
    );
    return others.filter((_, i) => responses[i] === false);
  }

  /**
   * For an import proposal, checks that the operator imported exactly this configuration.
   * @throws REFUSED_BY_POLICY.
   */
  check(proposal: KeygenProposal): void {
    if (proposal.imported === undefined || this.#find(proposal) !== undefined) return;
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `this host has no matching import of key ${proposal.name}`,
      {
        why: 'no operator imported the key on this host with the same options',
        hint: 'import the key on every holder with the same options, using the share that belongs to each holder',
        details: { rule: 'import' },
      },
    );
  }

  /**
   * Returns a copy of the imported share, which the caller must wipe, or undefined if there is
   * none.
   */
  shareFor(proposal: KeygenProposal): ImportedShare | undefined {
    const found = this.#find(proposal);
    if (found === undefined) return undefined;
    return { share: copyShare(found.share), public: found.public };
  }

  /**
   * Drops the imported share just before this host attests, so that one import allows only one
   * attestation. Otherwise a faulty holder could complete several attempts, and each would become a
   * separate key with its own rules.
   * @throws the same errors as {@link check}.
   */
  async consume(signed: SignedProposal<KeygenProposal>): Promise<void> {
    const { proposal } = signed;
    this.check(proposal);
    if (proposal.imported === undefined) return;
    this.drop(proposal.imported.groupKey);
    await this.recordAttempt(signed, proposal.imported.groupKey);
  }

  /** Durably records an attempt to import a public key, before this host attests it. */
  async recordAttempt(
    { sid, proposal }: SignedProposal<KeygenProposal>,
    groupKey: Uint8Array,
  ): Promise<void> {
    const holders = proposal.parties.map(({ peerId }) => peerId);
    await this.#deps.imports.put(toHex(groupKey), encode({ sid, holders }), { sync: true });
  }

  /**
   * Deletes the record of the last attempt once it has completed. Its holders have then erased the
   * shares of all earlier attempts.
   */
  async completed(sid: SessionId, groupKey: Uint8Array): Promise<void> {
    const last = await this.#lastAttempt(groupKey);
    if (last?.sid === sid) await this.#deps.imports.del(toHex(groupKey));
  }

  /**
   * Erases the pending shares of import attempts that have no record. A restore brings back such
   * shares without their records, and {@link checkRetry} could not account for them.
   */
  async eraseUnrecorded(shares: Pick<ShareStore, 'pending' | 'dropPending'>): Promise<void> {
    for (const { id, imported } of await shares.pending.list()) {
      if (imported === undefined || (await this.#lastAttempt(imported))?.sid === id) continue;
      await shares.dropPending(id);
      this.#deps.log.info({ sessionId: id }, 'erased the share from an unfinished import');
    }
  }

  async #lastAttempt(groupKey: Uint8Array): Promise<z.infer<typeof rowSchema> | undefined> {
    const row = await this.#deps.imports.get(toHex(groupKey));
    return row && decode('key import record', rowSchema, row, LIMITS.recordBytes);
  }

  /**
   * Checks that a retry includes every holder of the last attempt. An omitted holder would keep its
   * pending share, which is erased only when its operator imports the key again.
   * @throws CONFLICT if an omitted holder is still a member.
   */
  async checkRetry({ imported, parties }: Attempt): Promise<void> {
    const holders = (await this.#lastAttempt(imported.groupKey))?.holders ?? [];
    const { members } = this.#deps.roster();
    const omitted = holders.filter((peer) => members.has(peer) && !parties.includes(peer));
    if (omitted.length === 0) return;
    throw new BzzzError(
      'CONFLICT',
      `an earlier attempt to import this key included ${omitted.join(', ')}`,
      {
        why: 'that attempt could still complete and create a second copy of the key with different rules',
        hint: 'import the key with the same holders and then reshare it, or remove the omitted hosts from the roster',
      },
    );
  }

  close(): void {
    for (const one of [...this.#imported.values()]) this.drop(one.public.groupKey);
  }

  /** Wipes the imported share for this public key, if there is one. */
  drop(groupKey: Uint8Array): void {
    const found = this.#imported.get(toHex(groupKey));
    if (found === undefined) return;
    found.stop();
    found.share.signingShare.wipe();
    this.#imported.delete(toHex(groupKey));
  }

  #find(proposal: KeygenProposal): Imported | undefined {
    const config = importConfigOf(proposal);
    // The digest does not cover the version or these fields. An import never sets the fields, and
    // uses version 2 only for a guard.
    const { v, guard, ephemeral, allow, meta } = proposal;
    const isPlain = v === (guard ? 2 : 1) && !ephemeral && !allow && meta === undefined;
    if (config === undefined || !isPlain) return undefined;
    const found = this.#imported.get(toHex(config.imported.groupKey));
    return found?.digest === importDigest(config) ? found : undefined;
  }
}
