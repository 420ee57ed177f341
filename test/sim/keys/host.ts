/**
 * One host in the key simulator: a disk with fault injection, a clock, and the code under test. A
 * "link" is the signed result of a key generation, refresh or reshare.
 */
import * as dagCbor from '@ipld/dag-cbor';
import type { SessionId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import type { AgreedChange } from '../../../src/mpc/certificate/consents.ts';
import type { KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import type { StoredShare } from '../../../src/mpc/keys/keystore.ts';
import { encodeAttestation } from '../../../src/mpc/protocols/dkg/attestation.ts';
import { reveal, Secret } from '../../../src/threshold/secret.ts';
import { memoryKeyValue, testClock } from '../../support/world.ts';
import { Violation } from '../violation.ts';
import { type Config, configOf, type Ledger, type Link, peerOf, specOf } from './ledger.ts';
import { type Program, startProgram } from './program.ts';

/** The encoded parts of a certificate. */
export interface Parts {
  readonly links: readonly Uint8Array[];
  readonly changes: readonly AgreedChange[];
}

/** Splits a certificate of any version without verifying it. */
export function partsOf(certificate: Uint8Array): Parts {
  const { links = [certificate], changes = [] } = dagCbor.decode<Partial<Parts>>(certificate);
  return { links, changes };
}

/** A host's keyring entry, mapped to the ledger's objects. */
export interface View extends Parts {
  readonly entry: KeyEntry;
  readonly config: Config;
  readonly link: Link;
}

interface Backup {
  readonly disk: ReadonlyMap<string, Uint8Array>;
  readonly storedLinks: ReadonlySet<Link>;
}

/** The prefixes of the keystore's rows. */
const ACTIVE = 'shares!a/';
const PENDING = 'shares!p/';

/** Caches the link of each stored share, keyed by its ciphertext, because decrypting is slow. */
const linksOfRows = new WeakMap<Uint8Array, Link | undefined>();

export class Host {
  readonly name: string;
  readonly clock = testClock();
  /** The state that the checker saw last. Undefined while the host does not know the key. */
  view: View | undefined;
  /** The links whose shares the host has stored. Restoring a backup resets the set. */
  storedLinks = new Set<Link>();
  /** The ids of all configurations that the host has had or passed through. */
  readonly seenConfigs = new Set<string>();
  /** Whether a threshold of faulty former holders made the host accept a forged history. */
  isMisled = false;
  isRestored = false;
  /** Whether a write has failed since the process started. */
  hasFailed = false;
  backup: Backup | undefined;
  readonly #ledger: Ledger;
  #disk = new Map<string, Uint8Array>();
  #program: Program | undefined;
  /**
   * The next disk fault: how many writes succeed first, and whether the failed write still
   * persists.
   */
  #fault: { after: number; readonly persists: boolean } | undefined;

  constructor(name: string, ledger: Ledger) {
    this.name = name;
    this.#ledger = ledger;
    this.seenConfigs.add(ledger.firstConfig.id);
  }

  get program(): Program {
    if (this.#program === undefined) throw new Error(`${this.name} has not started`);
    return this.#program;
  }

  /** Starts a new process on the existing disk. The caller updates the shares afterwards. */
  async start(): Promise<void> {
    this.#fault = undefined;
    this.hasFailed = false;
    this.#program = await startProgram({
      self: peerOf(this.name),
      keyId: this.#ledger.keyId,
      kv: this.#failing(memoryKeyValue(this.#disk)),
      clock: this.clock,
      // Only the encryption of shares uses randomness, and nothing here is secret.
      random: { bytes: (length) => new Uint8Array(length) },
    });
  }

  failWrite(after: number, persists: boolean): void {
    this.#fault = { after, persists };
  }

  cancelFault(): void {
    this.#fault = undefined;
  }

  takeBackup(): void {
    this.backup = { disk: new Map(this.#disk), storedLinks: new Set(this.storedLinks) };
  }

  /** Replaces the disk with a backup. The caller starts the host afterwards. */
  restore({ disk, storedLinks }: Backup): void {
    this.#disk = new Map(disk);
    this.storedLinks = new Set(storedLinks);
    this.backup = undefined;
    this.isRestored = true;
  }

  /** Reads the process's current state. Returns {@link view} itself if the entry is unchanged. */
  readState(): View | undefined {
    const entry = this.program.entry();
    if (entry === undefined) return undefined;
    if (entry === this.view?.entry) return this.view;
    const link = this.#ledger.linkOf(entry.key.sid);
    if (link === undefined) throw new Violation('FORGED', `${this.name} has another key's link`);
    const spec = entry.retirement === undefined ? specOf(entry.key) : null;
    return {
      entry,
      config: configOf(this.program.changeCount(), spec),
      link,
      ...partsOf(entry.certificate),
    };
  }

  /** Stores this host's share of a link as pending, as a session does before it attests. */
  async storeShare(link: Link): Promise<void> {
    const { keyId, transcript, ...outcome } = link.statement;
    const index = link.holders.indexOf(this.name) + 1;
    const signingShare = new Secret((outcome.verifyingShares[index - 1] as Uint8Array).slice());
    const attached = encodeAttestation({ keyId, transcript, public: outcome });
    const stored = { share: { index, signingShare }, epoch: link.epoch, attached };
    await this.program.keystore.putPending(link.sid, stored, () => true);
    this.storedLinks.add(link);
  }

  /** Returns the link of the share that the host would sign with. */
  activeShare(): Promise<Link | undefined> {
    const { keyId } = this.#ledger;
    return this.#linkOfRow(`${ACTIVE}${keyId}`, () => this.program.keystore.share(keyId));
  }

  /** Whether the disk has a share of this link, active or pending. */
  async hasShare(link: Link): Promise<boolean> {
    if ((await this.activeShare()) === link) return true;
    for (const row of this.#disk.keys()) {
      if (!row.startsWith(PENDING)) continue;
      const read = () => this.program.keystore.pending(row.slice(PENDING.length) as SessionId);
      if ((await this.#linkOfRow(row, read)) === link) return true;
    }
    return false;
  }

  async #linkOfRow(
    row: string,
    read: () => Promise<StoredShare | undefined>,
  ): Promise<Link | undefined> {
    const bytes = this.#disk.get(row);
    if (bytes === undefined) return undefined;
    if (!linksOfRows.has(bytes)) {
      const stored = await read();
      linksOfRows.set(bytes, stored && this.#ledger.linkOfShare(reveal(stored.share.signingShare)));
    }
    return linksOfRows.get(bytes);
  }

  #failing(inner: KeyValue): KeyValue {
    const write = async (operation: () => Promise<void>): Promise<void> => {
      const fault = this.#fault;
      if (fault === undefined || fault.after-- > 0) return operation();
      this.#fault = undefined;
      this.hasFailed = true;
      if (fault.persists) await operation();
      throw new BzzzError('DISK_FAILED', 'simulated write failure');
    };
    return {
      get: inner.get,
      entries: inner.entries,
      put: (key, value) => write(() => inner.put(key, value)),
      del: (key) => write(() => inner.del(key)),
      batch: (operations) => write(() => inner.batch(operations)),
      sub: (name) => this.#failing(inner.sub(name)),
    };
  }
}
