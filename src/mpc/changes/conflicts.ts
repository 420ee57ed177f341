/**
 * Tracks conflicts. A conflict exists when a holder of a key share still has a different
 * configuration of that key than this host, after the two have exchanged certificates (their signed
 * records of the key's history). A conflict has no automatic effect, and is shown to the operator
 * by `key show`. The list is kept in memory and is rebuilt as peers connect.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { currentLink, hasPassed, type KeyHistory } from '../certificate/history.ts';
import { epochOf } from '../certificate/link.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import type { PartyDeps } from '../runtime/ports.ts';

/** A peer's claimed state of a key. */
export interface Report {
  readonly peer: PeerId;
  readonly configHash: string;
  /** Undefined if the peer's certificate does not produce the hash that it reported. */
  readonly history: KeyHistory | undefined;
  /** Set if the history moves a protected key to holders that have not proved their shares. */
  readonly isUnproven?: boolean;
}

type ConflictDeps = Pick<PartyDeps, 'roster' | 'log' | 'emit'>;

export class Conflicts {
  /** A counter that increases whenever a report is stored or removed. */
  changes = 0;
  readonly #deps: ConflictDeps;
  readonly #reports = new Map<KeyId, Map<PeerId, Report>>();
  /** For each key, this host's configuration hash when `key.conflict` was last emitted. */
  readonly #announced = new Map<KeyId, string>();

  constructor(deps: ConflictDeps) {
    this.#deps = deps;
  }

  /** Returns the reports from current members that conflict with this state of the key. */
  of(entry: KeyEntry): readonly Report[] {
    const reports = [...(this.#reports.get(entry.key.keyId)?.values() ?? [])];
    const { members } = this.#deps.roster();
    return reports.filter((report) => members.has(report.peer) && isConflict(entry, report));
  }

  /** The keys for which any peer's report is stored. */
  get keyIds(): readonly KeyId[] {
    return [...this.#reports.keys()];
  }

  /** Returns the keys for which this peer's report is stored. */
  keysOf(peer: PeerId): readonly KeyId[] {
    return [...this.#reports].flatMap(([keyId, reports]) => (reports.has(peer) ? [keyId] : []));
  }

  /** Replaces the peer's earlier report. Emits `key.conflict` once per key and configuration. */
  record(entry: KeyEntry, report: Report): void {
    const { keyId, name } = entry.key;
    const { peer } = report;
    if (!isConflict(entry, report)) {
      this.clear(keyId, peer);
      return;
    }
    this.changes++;
    this.#reports.set(
      keyId,
      (this.#reports.get(keyId) ?? new Map<PeerId, Report>()).set(peer, report),
    );
    if (this.#announced.get(keyId) === entry.configHash) return;
    this.#announced.set(keyId, entry.configHash);
    const { log, emit } = this.#deps;
    log.warn(
      { keyId, name, peer, hint: `run \`bzzz key show ${name}\` to compare the configurations` },
      'another holder has a conflicting key configuration; keeping the local configuration',
    );
    emit('key.conflict', {
      keyId,
      name,
      from: peer,
      configHash: entry.configHash,
      peerHash: report.configHash,
    });
  }

  /** Removes the report of one peer, or all reports about the key. */
  clear(keyId: KeyId, peer?: PeerId): void {
    const reports = this.#reports.get(keyId);
    if (reports !== undefined) this.changes++;
    if (peer !== undefined) reports?.delete(peer);
    if (peer === undefined || reports?.size === 0) this.#reports.delete(keyId);
  }
}

function isConflict(entry: KeyEntry, { peer, configHash, history }: Report): boolean {
  if (configHash === entry.configHash) return false;
  const holds =
    isHolder(entry.key, peer) || (history !== undefined && isHolder(history.config, peer));
  // A peer with one of our earlier configurations is only behind and will catch up. That counts as
  // a conflict only if the peer's shares are newer than ours.
  const hasNewerShares = history !== undefined && epochOf(currentLink(history)) > entry.key.epoch;
  return holds && (hasNewerShares || !hasPassed(entry.state, configHash));
}
