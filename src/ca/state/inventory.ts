/**
 * The certificates that one CA has issued, or may have issued. The rows are on disk, and their
 * searchable fields are indexed in memory.
 * @module
 */
import { loginNameOf } from '../../access/types.ts';
import { taggedHashHex } from '../../base/bytes.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { hashedDigest, type RangeDigest, type RangeDigests } from '../../base/reconciliation.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { limitText } from '../../base/size-text.ts';
import {
  type Attribution,
  CA_LIMITS,
  caRefusal,
  type Entry,
  MINUTE_MS,
  type Serial,
} from '../types.ts';
import { acmeWaitMs } from './acme-pace.ts';
import { certificateRow, ROWS, type StateDeps } from './rows.ts';

export const INVENTORY_TAG = 'bzzz/ca/inventory';

export interface Issued extends Attribution {
  readonly certificate: Uint8Array;
}

interface IndexedRow {
  readonly entry: Entry;
  readonly size: number;
  /**
   * Whether the certificate was already signed when this host first saw it. Replicas count against
   * no storage quota, because a faulty host could forge their attribution, or collect them from
   * other holders.
   */
  readonly isReplica: boolean;
}

interface Row extends IndexedRow {
  readonly encoded: Uint8Array;
}

/** Holders enforce the quotas separately, so together they can issue more than one of them allows. */
const BYTES_WITH_REPLICAS = 2 * CA_LIMITS.inventoryBytes;

/** A user gets less than a host, and so cannot exhaust the host's quota. */
const quotaOf = (account: string): number =>
  CA_LIMITS.inventoryBytes / (account.startsWith('user ') ? 4 : 2);

/** The parties whose quota a row counts against, as they are named in messages. */
function accountsOf({ source, via, by }: Attribution): readonly string[] {
  if (source === 'acme') return ['ACME'];
  const user = loginNameOf(by);
  return [`host ${via}`, ...(user === undefined ? [] : [`user ${user}`])];
}

const indexKeysOf = ({ id, serial, isSigned, role, by }: Entry): readonly string[] => [
  `serial ${serial}`,
  ...(role === 'client' && loginNameOf(by) !== undefined ? [by] : []),
  ...(isSigned ? [`range ${id.slice(0, 2)}`] : []),
];

/** Estimates the memory of a row's objects and index entries, which can far exceed its size. */
const overheadOf = ({ entry }: IndexedRow): number => 1_024 + 32 * entry.names.length;

/** What a row counts against the quotas. Its memory is at most twice this. */
const costOf = (row: IndexedRow): number => Math.max(row.size, overheadOf(row));

export class CertificateInventory {
  readonly #deps: StateDeps;
  readonly #isRevoked: (serial: Serial) => boolean;
  readonly #queue = new SerialQueue();
  readonly #rows = new Map<string, IndexedRow>();
  readonly #index = new Map<string, Set<Entry>>();
  readonly #accounts = new Map<string, number>();
  readonly #digests = new Map<string, RangeDigest>();
  readonly #staleRanges = new Set<string>();
  #bytes = 0;
  #reservedBytes = 0;
  #overhead = 0;
  /** When this holder last slowed down an ACME client, in Unix ms. A restart resets it. */
  pacedAt: number | undefined;

  constructor(deps: StateDeps, isRevoked: (serial: Serial) => boolean) {
    this.#isRevoked = isRevoked;
    this.#deps = deps;
  }

  async load(): Promise<void> {
    for await (const [row, bytes] of this.#deps.kv.entries(this.#rowOf(''))) {
      try {
        const { entry, isReplica = false } = certificateRow.decode(bytes);
        this.#insert({ entry, size: bytes.length, isReplica });
      } catch (error) {
        // Skipping the row is safe: anti-entropy sees that it is missing, and fetches it from a peer.
        this.#deps.log.warn({ row, error: errorText(error) }, 'ignored a corrupt inventory row');
      }
    }
  }

  /** `fraction` is that of the fullest quota: the CA's, or one requester's. */
  get usage(): { readonly rows: number; readonly bytes: number; readonly fraction: number } {
    let fraction = Math.max(
      this.#reservedBytes / CA_LIMITS.inventoryBytes,
      this.#bytes / BYTES_WITH_REPLICAS,
    );
    for (const [account, bytes] of this.#accounts)
      fraction = Math.max(fraction, bytes / quotaOf(account));
    return { rows: this.#rows.size, bytes: this.#bytes, fraction };
  }

  get memoryBytes(): number {
    return this.#bytes + this.#overhead;
  }

  /** A member that imports a CA's private key can sign any number of certificates by itself. */
  get #lacksMemory(): boolean {
    const isFull = this.#deps.isMemoryFull?.() ?? this.memoryBytes > CA_LIMITS.creatorMemoryBytes;
    return isFull && this.memoryBytes > CA_LIMITS.guaranteedMemoryBytes;
  }

  entries(): readonly Entry[] {
    return Array.from(this.#rows.values(), ({ entry }) => entry);
  }

  byId(id: string): Entry | undefined {
    return this.#rows.get(id)?.entry;
  }

  bySerial(serial: Serial): readonly Entry[] {
    return this.#find(`serial ${serial}`);
  }

  /** The signed certificates whose IDs start with `range`: a range of `digests`, or part of one. */
  inRange(range: string): readonly Entry[] {
    return this.#find(`range ${range.slice(0, 2)}`).filter(({ id }) => id.startsWith(range));
  }

  digests(): RangeDigests {
    for (const range of this.#staleRanges) {
      const ids = this.inRange(range).map(({ id }) => id);
      if (ids.length === 0) this.#digests.delete(range);
      else this.#digests.set(range, hashedDigest(INVENTORY_TAG, ids.sort()));
    }
    this.#staleRanges.clear();
    return this.#digests;
  }

  /** Returns undefined unless this host has the signed certificate. */
  async read(id: string): Promise<Issued | undefined> {
    const stored = await this.#deps.kv.get(this.#rowOf(id));
    if (stored === undefined) return undefined;
    const { entry, bytes } = certificateRow.decode(stored);
    const { source, via, by } = entry;
    return entry.isSigned ? { certificate: bytes, source, via, by } : undefined;
  }

  /** Returns the certificate, or its signed part if this host has seen no signature. */
  async bytesOf(id: string): Promise<Uint8Array | undefined> {
    const stored = await this.#deps.kv.get(this.#rowOf(id));
    return stored && certificateRow.decode(stored).bytes;
  }

  /**
   * Write-ahead logging: durably records a certificate before this host helps to sign it. A faulty
   * requester could otherwise keep the signature and report a failure.
   * @throws REFUSED_BY_POLICY if the serial is in use or a quota is full; DISK_FAILED.
   */
  reserve(message: Uint8Array, attribution: Attribution): Promise<void> {
    return this.#queue.run(async () => {
      const row = this.#newRow(message, undefined, attribution);
      const { id, serial } = row.entry;
      if (this.bySerial(serial).some((other) => other.id !== id))
        throw caRefusal('ca', `serial number ${serial} belongs to another certificate`);
      const known = this.byId(id);
      // Otherwise a user could obtain a certificate that is recorded under another name.
      if (known && loginNameOf(known.by) !== loginNameOf(attribution.by))
        throw caRefusal('ca', `another caller has already requested certificate ${serial}`);
      if (known !== undefined) return;
      this.#checkQuota(row);
      await this.#write([row], true);
    });
  }

  /**
   * Adds signed certificates, and ignores those that have long expired. Known rows keep their
   * attribution.
   * @returns the number of new signatures.
   * @throws BAD_REQUEST unless the CA signed all of them; TOO_LARGE; DISK_FAILED.
   */
  add(certificates: readonly Issued[], { sync = false } = {}): Promise<number> {
    const { format, key, clock } = this.#deps;
    return this.#queue.run(async () => {
      const rows = new Map<string, Row>();
      for (const { certificate, ...attribution } of certificates) {
        const message = format().verifyCertificate(certificate);
        if (message === undefined)
          throw new BzzzError('BAD_REQUEST', `the certificate was not issued by CA ${key().name}`);
        const row = this.#newRow(message, certificate, attribution);
        const { id, until } = row.entry;
        if (!this.byId(id)?.isSigned && until + CA_LIMITS.keepExpiredMs > clock.wallMs())
          rows.set(id, row);
      }
      if (rows.size === 0) return 0;
      const isFull = this.#bytes > BYTES_WITH_REPLICAS || this.#lacksMemory;
      if (isFull && [...rows.keys()].some((id) => !this.#rows.has(id)))
        throw new BzzzError('TOO_LARGE', `the inventory of CA ${key().name} is full`);
      await this.#write([...rows.values()], sync);
      return rows.size;
    });
  }

  /** Deletes the rows that had expired a week before `wallMs`. */
  prune(wallMs: number): Promise<void> {
    return this.#queue.run(async () => {
      const old = this.entries().filter(({ until }) => until + CA_LIMITS.keepExpiredMs <= wallMs);
      if (old.length === 0) return;
      await this.#deps.kv.batch(old.map(({ id }) => ({ type: 'del', key: this.#rowOf(id) })));
      for (const { id } of old) this.#remove(id);
    });
  }

  #checkQuota(row: IndexedRow): void {
    const { entry } = row;
    const limit = CA_LIMITS.inventoryBytes;
    const inventory = `the inventory of CA ${this.#deps.key().name}`;
    if (this.#lacksMemory)
      throw caRefusal('ca-quota', `${inventory} and those of other CAs use too much memory`);
    // The listener's own certificates are exempt, or else a full inventory would stop their renewal
    // and make the CA's URL unavailable. They are small and rate-limited.
    if (entry.source === 'listener') return;
    if (this.#reservedBytes + costOf(row) > limit) {
      const message = `${inventory} has reached its limit of ${limitText(limit)}`;
      throw caRefusal('ca-quota', message, this.#msUntilSpace());
    }
    for (const account of accountsOf(entry)) {
      const quota = quotaOf(account);
      if ((this.#accounts.get(account) ?? 0) + costOf(row) <= quota) continue;
      const message = `${account} has used its ${limitText(quota)} of ${inventory}`;
      throw caRefusal('ca-quota', message, this.#msUntilSpace(account));
    }
    const now = this.#deps.clock.wallMs();
    const isValid = ({ until, serial }: Entry): boolean => until > now && !this.#isRevoked(serial);
    const user = loginNameOf(entry.by);
    const perUser = this.#deps.key().isAdopted
      ? CA_LIMITS.adoptedClientCertificatesPerUser
      : CA_LIMITS.clientCertificatesPerUser;
    const held = user !== undefined && entry.role === 'client' ? this.#find(entry.by) : [];
    if (held.length >= perUser && held.filter(isValid).length >= perUser)
      throw caRefusal('ca-quota', `user ${user} already has ${perUser} unexpired certificates`);
    if (entry.source === 'acme') this.#checkAcmePace(entry, isValid);
  }

  /** The time until the first row that counts against the quota can be deleted. */
  #msUntilSpace(account?: string): number {
    let first = Infinity;
    for (const { entry, isReplica } of this.#rows.values()) {
      if (isReplica || entry.until >= first) continue;
      if (account === undefined || accountsOf(entry).includes(account)) first = entry.until;
    }
    return Math.max(MINUTE_MS, first + CA_LIMITS.keepExpiredMs - this.#deps.clock.wallMs());
  }

  /** Scans all rows, because an index of names would let forged replicas take too much memory. */
  #checkAcmePace(next: Entry, isValid: (entry: Entry) => boolean): void {
    const holding = new Map(next.names.map((name) => [name, new Set<Entry>()]));
    for (const { entry } of this.#rows.values()) {
      if (entry.source !== 'acme') continue;
      for (const name of entry.names)
        if (holding.has(name) && isValid(entry)) holding.get(name)?.add(entry);
    }
    const [slowest] = [...holding]
      .map(([name, held]) => ({ name, count: held.size, waitMs: acmeWaitMs([...held], next) }))
      .sort((a, b) => b.waitMs - a.waitMs);
    if (!slowest?.waitMs) return;
    const { name, count, waitMs } = slowest;
    this.pacedAt = this.#deps.clock.wallMs();
    const advice = `create a new order in ${durationText(waitMs)}, and make the client renew less often`;
    throw caRefusal(
      'ca-quota',
      `${name} already has ${count} unexpired certificates; ${advice}`,
      waitMs,
    );
  }

  #newRow(message: Uint8Array, signed: Uint8Array | undefined, reported: Attribution): Row {
    const leaf = this.#deps.format().readLeaf(message);
    if (leaf === undefined) throw new BzzzError('BAD_REQUEST', 'not an end-entity certificate');
    const id = taggedHashHex(INVENTORY_TAG, message);
    const { source, via, by } = this.byId(id) ?? reported;
    const entry = { ...leaf, id, source, via, by, isSigned: signed !== undefined };
    const isReplica = this.#rows.get(id)?.isReplica ?? entry.isSigned;
    const encoded = certificateRow.encode({ entry, bytes: signed ?? message, isReplica });
    // Decoding proves that the next start can read the row.
    return {
      entry: certificateRow.decode(encoded).entry,
      size: encoded.length,
      isReplica,
      encoded,
    };
  }

  async #write(rows: readonly Row[], sync: boolean): Promise<void> {
    await this.#deps.kv.batch(
      rows.map(({ entry, encoded }) => ({
        type: 'put',
        key: this.#rowOf(entry.id),
        value: encoded,
      })),
      { sync, immediate: true },
    );
    for (const { entry, size, isReplica } of rows) this.#insert({ entry, size, isReplica });
    this.#deps.onChange('inventory');
  }

  #insert(row: IndexedRow): void {
    const { entry } = row;
    this.#remove(entry.id);
    this.#rows.set(entry.id, row);
    for (const key of indexKeysOf(entry))
      this.#index.set(key, (this.#index.get(key) ?? new Set<Entry>()).add(entry));
    this.#count(row, 1);
  }

  #remove(id: string): void {
    const row = this.#rows.get(id);
    if (row === undefined) return;
    this.#rows.delete(id);
    for (const key of indexKeysOf(row.entry)) {
      const entries = this.#index.get(key);
      if (entries?.delete(row.entry) && entries.size === 0) this.#index.delete(key);
    }
    this.#count(row, -1);
  }

  #count(row: IndexedRow, sign: 1 | -1): void {
    const { entry, size, isReplica } = row;
    this.#bytes += sign * size;
    this.#overhead += sign * overheadOf(row);
    this.#staleRanges.add(entry.id.slice(0, 2));
    if (isReplica) return;
    const bytes = sign * costOf(row);
    this.#reservedBytes += bytes;
    for (const account of accountsOf(entry)) {
      const total = (this.#accounts.get(account) ?? 0) + bytes;
      if (total === 0) this.#accounts.delete(account);
      else this.#accounts.set(account, total);
    }
  }

  #find(indexKey: string): readonly Entry[] {
    return [...(this.#index.get(indexKey) ?? [])];
  }

  #rowOf(id: string): string {
    return ROWS.certificate(this.#deps.key().keyId, id);
  }
}
