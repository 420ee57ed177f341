/**
 * Makes the keys usable after `snapshot restore`. It is the shell around machine.ts, and runs the
 * commands that the owner would otherwise type for each key: `key recover --plan` if the cluster
 * was lost, and `key repair` if this host rejoins a living one.
 *
 * A stored consent ends when the key is usable, stopped or retired on this host.
 * @module
 */

import type { KeyId, PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK, UNLOCK_COMMAND } from '../../base/hints.ts';
import type { Cancel, KeyValue } from '../../base/ports.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import { currentLink } from '../certificate/history.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import { needsConfirmation, usabilityOf } from '../keys/usability.ts';
import { isRecoveryOf } from '../proposal.ts';
import { connectedPeers } from '../runtime/presence.ts';
import type { Services } from '../runtime/services.ts';
import { type Condition, type Effect, type Input, type Job, type Jobs, step } from './machine.ts';
import { deleteConsent, deleteRestore, loadRestore } from './rows.ts';

const TICK_MS = 1_000;
const MAX_WARNINGS = 4;

/** The party service supplies both protocols, because no other folder may import them. */
interface Recoveries {
  hasConsent(keyId: KeyId): boolean;
  recover(
    request: { key: KeyId; participants: PeerId[]; planHash: string },
    signal: AbortSignal,
  ): Promise<{ readonly state: string; readonly waitingFor: readonly string[] }>;
}

interface Repairs {
  repair(request: { key: KeyId; peer: PeerId }, signal: AbortSignal): Promise<void>;
}

export class Restoration {
  readonly #services: Services;
  readonly #recoveries: Recoveries;
  readonly #repairs: Repairs;
  readonly #unsubscribe: Cancel[] = [];
  #task: Task | undefined;
  #restore: Awaited<ReturnType<typeof loadRestore>>;
  #jobs: Jobs = new Map();

  constructor(services: Services, recoveries: Recoveries, repairs: Repairs) {
    this.#services = services;
    this.#recoveries = recoveries;
    this.#repairs = repairs;
  }

  /** The restore that was unfinished when the daemon started, if any. */
  get restore(): { readonly isRejoining: boolean } | undefined {
    return this.#restore;
  }

  async start(): Promise<void> {
    const { restoration: kv, clock, direct, protection } = this.#services.deps;
    this.#restore = kv && (await loadRestore(kv).catch((thrown) => this.#diskFailed(thrown)));
    if (kv === undefined || this.#restore === undefined) return;
    this.#step({ type: 'added', keyIds: [...this.#restore.consents.keys()] });
    const retry = (): void => void this.#step({ type: 'changed' });
    this.#unsubscribe.push(direct.onPeer(retry), protection.onUnlock(retry));
    this.#task = new Task(clock, (context) => this.#loop(kv, context));
    this.#task.start();
  }

  async stop(): Promise<void> {
    for (const stop of this.#unsubscribe.splice(0)) stop();
    await this.#task?.stop();
  }

  includes(keyId: KeyId): boolean {
    return this.#jobs.has(keyId);
  }

  /** Describes the remaining keys. Undefined if there are none. */
  pending() {
    const waits = this.warnings();
    if (waits.length === 0) return undefined;
    const { protection, keyring } = this.#services.deps;
    const consents = [...(this.#restore?.consents.values() ?? [])];
    const isProtected = ({ key }: KeyEntry): boolean =>
      this.includes(key.keyId) && protection.isProtected(key);
    return {
      participants: [...new Set(consents.flatMap(({ participants }) => participants))],
      needsUnlock: protection.unlockedUntilMs === undefined && keyring.list().some(isProtected),
      waits,
    };
  }

  /** Says what the remaining keys are waiting for. Empty if there are none. */
  warnings(): readonly string[] {
    const { deps } = this.#services;
    if (this.#jobs.size === 0) return [];
    const online = connectedPeers(deps);
    const left = [...this.#jobs.keys()]
      .flatMap((keyId) => deps.keyring.byId(keyId) ?? [])
      .filter((entry) => this.#needsWork(entry));
    const groups = Map.groupBy(
      left,
      (entry) => this.#blocker(entry, online) ?? this.#jobs.get(entry.key.keyId)?.obstacle,
    );
    // Keys that are blocked come before those in progress.
    const ranked = [...groups].sort(
      ([a], [b]) => Number(a === undefined) - Number(b === undefined),
    );
    const rest = ranked.splice(MAX_WARNINGS).flatMap(([, entries]) => entries);
    if (rest.length > 0) ranked.push(['is not complete either', rest]);
    return ranked.map(([text = 'is in progress', [first, ...more]]) => {
      const keys = more.length === 0 ? `key ${first?.key.name}` : counted(more.length + 1, 'key');
      return `the restore of ${keys} ${text}`;
    });
  }

  async #loop(kv: KeyValue, { wait, signal }: TaskContext): Promise<void> {
    const { keyring, protection } = this.#services.deps;
    const isRejoining = this.#restore?.isRejoining === true;
    do {
      // A rejoining host also learns of keys that were created after the snapshot.
      const found = isRejoining ? keyring.list().filter((entry) => this.#needsWork(entry)) : [];
      this.#step({ type: 'added', keyIds: found.map(({ key }) => key.keyId) });
      for (const { type, keyId } of this.#step({ type: 'tick' })) {
        if (type === 'run') void this.#run(keyId, signal);
        else if (this.#restore?.consents.delete(keyId)) {
          await deleteConsent(kv, keyId).catch((thrown) => this.#diskFailed(thrown));
        }
      }
      if (this.#jobs.size === 0 && !(isRejoining && protection.unlockedUntilMs !== undefined))
        return deleteRestore(kv).catch((thrown) => this.#diskFailed(thrown));
    } while (await wait(TICK_MS));
  }

  #step(input: Input): readonly Effect[] {
    const { deps } = this.#services;
    const online = connectedPeers(deps);
    const conditionOf = (keyId: KeyId): Condition => {
      const entry = deps.keyring.byId(keyId);
      if (entry === undefined || !this.#needsWork(entry)) return 'over';
      if (this.#blocker(entry, online) !== undefined) return 'blocked';
      return this.#recoveries.hasConsent(keyId) ? 'offered' : 'ready';
    };
    const { state, effects } = step(this.#jobs, input, { nowMs: deps.clock.now(), conditionOf });
    this.#jobs = state;
    return effects;
  }

  #needsWork(entry: KeyEntry): boolean {
    const { deps, shares } = this.#services;
    const { keyId } = entry.key;
    const usability = usabilityOf(entry, deps);
    if (usability === 'retired' || shares.isStopped(keyId)) return false;
    if (this.#restore?.isRejoining !== true) return needsConfirmation(usability);
    return ['stopped', 'stale', 'lost'].includes(shares.status(keyId));
  }

  /** Returns the reason why a run cannot succeed yet. */
  #blocker(entry: KeyEntry, online: ReadonlySet<PeerId>): string | undefined {
    const { protection, roster } = this.#services.deps;
    const consent = this.#restore?.consents.get(entry.key.keyId);
    if (this.#hasResult(entry)) return undefined;
    if (consent === undefined && needsConfirmation(usabilityOf(entry, this.#services.deps)))
      return 'is waiting for the other holders to confirm the rules: start them. If too many are lost, restore again with --force and --hosts. If all are online but too few to confirm, as for a 2-of-2 key, use `bzzz key recover`';
    if (protection.unlockedUntilMs === undefined && protection.isProtected(entry.key))
      return `has paused because the pass has expired: run \`${UNLOCK_COMMAND}\` on this host`;
    if (consent === undefined) return undefined;
    const away = consent.participants.filter((peer) => !online.has(peer));
    if (away.length > 0) return `is waiting for ${this.#names(away)} to connect`;
    // Until the roster is recovered, the hosts of a live cluster cannot tell this host from its original.
    const isRollbackPending = roster().voters.length === 0;
    return isRollbackPending
      ? 'is waiting for the recovery of the roster: start every host in --hosts'
      : undefined;
  }

  /** Whether the key has the result of the consented recovery, which a restart interrupted here. */
  #hasResult({ key, state, configHash }: KeyEntry): boolean {
    const consent = this.#restore?.consents.get(key.keyId);
    // An earlier restore of the same snapshot made the same change, and its link can be replayed.
    const signed = this.#services.deps.keyring.proofs.get(key.keyId)?.signed ?? [];
    return (
      consent?.configHash === configHash &&
      signed.some(({ sid }) => sid === key.sid) &&
      isRecoveryOf(currentLink(state).signed.proposal, consent.changeId) &&
      this.#services.shares.status(key.keyId) === 'stopped'
    );
  }

  async #run(keyId: KeyId, signal: AbortSignal): Promise<void> {
    const outcome = await this.#attempt(keyId, signal).catch((thrown: unknown) => {
      const error = toBzzzError(thrown);
      const obstacle = `will be retried: ${this.#explain(keyId, error)}`;
      if (obstacle !== this.#jobs.get(keyId)?.obstacle)
        this.#services.deps.log.info({ keyId }, `failed to restore a key: ${error.message}`);
      return { obstacle, hasFailed: true };
    });
    this.#step({ type: 'ended', keyId, ...outcome });
    this.#task?.wake();
  }

  async #attempt(key: KeyId, signal: AbortSignal): Promise<Pick<Job, 'obstacle'>> {
    const { self, deps, shares } = this.#services;
    const consent = this.#restore?.consents.get(key);
    await shares.update(deps.keyring.get(key));
    const entry = deps.keyring.get(key);
    if (consent === undefined) await this.#repairs.repair({ key, peer: self }, signal);
    else if (this.#hasResult(entry)) await deps.keyring.confirm(key, entry);
    else {
      const { participants, planHash } = consent;
      const outcome = await this.#recoveries.recover({ key, participants, planHash }, signal);
      if (outcome.state === 'waiting') {
        const names = this.#names(outcome.waitingFor as readonly PeerId[]);
        return {
          obstacle: `is waiting for consent from ${names}: check \`bzzz status\` there; a host that was not restored must run ${this.#command(participants)}`,
        };
      }
    }
    return {};
  }

  #explain(keyId: KeyId, { code, message, hint, details }: BzzzError): string {
    if (details.rule === 'pass') return message;
    const consent = this.#restore?.consents.get(keyId);
    if (this.#restore === undefined || consent === undefined) return `${message}; ${hint}`;
    const time = new Date(this.#restore.createdAtMs).toISOString();
    const again = `restore all hosts from the newest snapshot with --force (this host used the one from ${time})`;
    if (code === 'INSUFFICIENT_PARTIES' || code === 'NOT_FOUND')
      return `the hosts have no shares of the same epoch; ${again}`;
    if (details.rule === 'plan')
      return `another host has other rules or shares than you reviewed; ${again}, or run ${this.#command(consent.participants)} on each`;
    return `${message}; ${hint}`;
  }

  #command(participants: readonly PeerId[]): string {
    return `\`bzzz key recover --all --participants ${this.#names(participants)}\``;
  }

  #names(peers: readonly PeerId[]): string {
    const names = peers.map((peer) => this.#services.deps.nameOf?.(peer) ?? peer);
    return names.sort().join(',');
  }

  #diskFailed(thrown: unknown): undefined {
    const fields = { error: errorText(thrown), hint: CHECK_DISK };
    this.#services.deps.log.error(fields, 'failed to access the progress of the restore');
  }
}
