/**
 * Replicates each listed host's host seal, and the record of its newest snapshot, to the other listed
 * hosts. Two hosts swap them when they connect, after a change, and daily.
 *
 * A thief with an identity key can send any host seal. A received seal therefore replaces the stored
 * one only when its host's receipts for all keys name it, and none lists it as the older of the two.
 * This host's own seal follows the same rule, so that the seals and receipts in a snapshot agree.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes, taggedHashHex, toHex } from '../../base/bytes.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { KeyValueOp } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { Secret } from '../../threshold/secret.ts';
import { CLOCK_TOLERANCE_MS } from '../certificate/consents.ts';
import { RECENT_HOST_SEALS } from './receipt.ts';
import { HOST_SEALS, OWN_HOST_SEAL, type OwnHostSeal, SNAPSHOTS } from './seal-rows.ts';
import { type HostSeal, hostSealHash } from './seal-set.ts';
import type { SealStore } from './seal-store.ts';
import {
  COVERAGE_BYTES,
  type HostReport,
  hostSealRpc,
  MAX_COVERED_KEYS,
  SEAL_REQUEST_MS,
  type SnapshotRecord,
} from './seal-wire.ts';
import type { SealDeps, SnapshotFacts } from './types.ts';

const hashOf = memoizeWeak(hostSealHash);

const coveredBy = memoizeWeak(({ coverage }: SnapshotRecord): ReadonlySet<string> => {
  const hashes = new Set<string>();
  for (let at = 0; at < coverage.length; at += COVERAGE_BYTES)
    hashes.add(toHex(coverage.subarray(at, at + COVERAGE_BYTES)));
  return hashes;
});

export class HostSeals {
  readonly #deps: SealDeps;
  readonly #store: SealStore;
  readonly #onChange: (what: 'seal' | 'snapshot') => void;
  readonly #accepted = new Map<PeerId, HostSeal>();
  /** The seals that wait for their hosts' receipts. */
  readonly #offered = new Map<PeerId, HostSeal>();
  readonly #snapshots = new Map<PeerId, SnapshotRecord>();
  readonly #sealing = new SerialQueue();
  #own: OwnHostSeal | undefined;
  /** Whether `#own` must be compared with this host's state again. */
  #isStale = true;

  constructor(deps: SealDeps, store: SealStore, onChange: (what: 'seal' | 'snapshot') => void) {
    this.#deps = deps;
    this.#store = store;
    this.#onChange = onChange;
  }

  async load(): Promise<void> {
    const { seals: kv, self, log } = this.#deps;
    this.#own = await OWN_HOST_SEAL.get(kv, self, log);
    for await (const [, seal] of HOST_SEALS.all(kv, log)) this.#accepted.set(seal.host, seal);
    for await (const [host, row] of SNAPSHOTS.all(kv, log))
      this.#snapshots.set(host as PeerId, row);
  }

  start(): void {
    hostSealRpc.handle(this.#deps.direct, async (peer, report) => {
      await this.#receive(peer, report);
      return this.#report();
    });
  }

  /** Must be called when this host's state or recipient may have changed. */
  invalidate(): void {
    this.#isStale = true;
  }

  /** Returns this host's seal. It is encrypted again only if its contents or recipient changed. */
  own(): Promise<OwnHostSeal | undefined> {
    const { self, protection, hostState, log } = this.#deps;
    return this.#sealing.run(async () => {
      const recipient = protection.recipientOf(self);
      if (recipient === undefined || hostState === undefined) return undefined;
      if (!this.#isStale) return this.#own;
      this.#isStale = false;
      try {
        await this.#seal(recipient, await hostState());
      } catch (thrown) {
        // A failure here must not block receipts. They list the previous seal until the next attempt.
        log.warn({ hint: CHECK_DISK }, `failed to renew the host seal: ${errorText(thrown)}`);
      }
      return this.#own;
    });
  }

  async #seal(recipient: string, plaintext: Uint8Array): Promise<void> {
    const { self: host, sealer } = this.#deps;
    using _owned = new Secret(plaintext);
    const digest = taggedHashHex('bzzz/host-state/1', recipient, plaintext);
    if (digest === this.#own?.digest) return;
    const hostSeal = { host, recipient, seal: await sealer.seal(recipient, plaintext) };
    // After a restore, peers keep the snapshot's seal until this host can prove all of its keys.
    const stored = this.#accepted.get(host);
    const kept = stored !== undefined && this.isAcceptable(stored) ? [hashOf(stored)] : [];
    const all = new Set([hashOf(hostSeal), ...kept, ...(this.#own?.hashes ?? [])]);
    this.#own = { digest, hostSeal, hashes: [...all].slice(0, RECENT_HOST_SEALS) };
    await this.#write(OWN_HOST_SEAL.put(host, this.#own));
  }

  /** Swaps reports with the listed hosts among `peers`, which may include this one. Never rejects. */
  async exchange(peers: Iterable<PeerId>): Promise<void> {
    const { direct, protection, self, log } = this.#deps;
    const swap = async (peer: PeerId): Promise<void> => {
      try {
        let report = await this.#report();
        if (peer !== self) report = await hostSealRpc.call(direct, peer, report, SEAL_REQUEST_MS);
        await this.#receive(peer, report);
      } catch (thrown) {
        log.debug({ peer }, `failed to exchange host seals: ${errorText(thrown)}`);
      }
    };
    await Promise.all([...peers].filter((peer) => protection.recipientOf(peer)).map(swap));
  }

  get(host: PeerId): HostSeal | undefined {
    return this.#accepted.get(host);
  }

  /** Whether a host has offered a seal that its receipts do not name yet. */
  awaitsReceipts(host: PeerId): boolean {
    return this.#offered.has(host);
  }

  /** Whether a seal is for its host's listed recipient, and agrees with all its receipts. */
  isAcceptable(seal: HostSeal): boolean {
    return (
      seal.recipient === this.#deps.protection.recipientOf(seal.host) &&
      this.#store.namedHostSeals(seal.host).every((named) => named.includes(hashOf(seal)))
    );
  }

  /** Stores the seal that a host has offered, if its receipts now name it. Never rejects. */
  async reconsider(host: PeerId): Promise<void> {
    const seal = this.#offered.get(host);
    if (seal === undefined || !this.isAcceptable(seal)) return;
    const known = this.#accepted.get(host);
    // A replayed seal could bring back a revoked token.
    if (known !== undefined && this.#isOlder(seal, known)) return;
    this.#offered.delete(host);
    if (known !== undefined && hashOf(known) === hashOf(seal)) return;
    this.#accepted.set(host, seal);
    await this.#write(HOST_SEALS.put(host, seal));
    this.#onChange('seal');
  }

  #isOlder(seal: HostSeal, other: HostSeal): boolean {
    return this.#store
      .namedHostSeals(seal.host)
      .some(
        (named) =>
          named.includes(hashOf(other)) &&
          named.indexOf(hashOf(other)) < named.indexOf(hashOf(seal)),
      );
  }

  recordSnapshot({ createdAtMs, coverage: hashes }: SnapshotFacts): Promise<void> {
    const coverage = new Uint8Array(Buffer.from(hashes.slice(0, MAX_COVERED_KEYS).join(''), 'hex'));
    return this.#keepSnapshot(this.#deps.self, { createdAtMs, coverage });
  }

  /** The time of the newest snapshot, optionally among those with a coverage hash or of one host. */
  newestSnapshotMs(coverage?: string, savedBy?: PeerId): number | undefined {
    const { roster, clock, protection } = this.#deps;
    if (protection.list.length === 0) return undefined;
    const times = [...this.#snapshots]
      .filter(([host]) => host === (savedBy ?? host) && roster().members.has(host))
      .filter(([, record]) => coverage === undefined || coveredBy(record).has(coverage))
      .map(([, { createdAtMs }]) => createdAtMs)
      .filter((ms) => ms <= clock.wallMs() + CLOCK_TOLERANCE_MS);
    return times.length === 0 ? undefined : Math.max(...times);
  }

  async #report(): Promise<HostReport> {
    const hostSeal = (await this.own())?.hostSeal ?? null;
    return { v: 1, hostSeal, snapshot: this.#snapshots.get(this.#deps.self) ?? null };
  }

  async #receive(peer: PeerId, { hostSeal, snapshot }: HostReport): Promise<void> {
    const { protection, self } = this.#deps;
    if (protection.recipientOf(peer) === undefined) return;
    if (hostSeal?.host === peer) this.#offered.set(peer, hostSeal);
    if (snapshot !== null && peer !== self) await this.#keepSnapshot(peer, snapshot);
    await this.reconsider(peer);
  }

  async #keepSnapshot(host: PeerId, record: SnapshotRecord): Promise<void> {
    const known = this.#snapshots.get(host);
    if (known?.createdAtMs === record.createdAtMs && equalBytes(known.coverage, record.coverage))
      return;
    this.#snapshots.set(host, record);
    this.#onChange('snapshot');
    await this.#write(SNAPSHOTS.put(host, record));
  }

  /** A full disk must not prevent receipts or snapshots, which use the copy in memory. */
  async #write(op: KeyValueOp): Promise<void> {
    const { seals: kv, log } = this.#deps;
    await kv.batch([op], { sync: true, retry: true }).catch((thrown: unknown) => {
      log.warn({ row: op.key, hint: CHECK_DISK }, `failed to store a seal: ${errorText(thrown)}`);
    });
  }
}
