/**
 * Starts and stops one node, whose parts assembly.ts opens. `daemon.ts` and tests create it.
 *
 * All handlers must be registered before the first connection can arrive. A stop first lets running
 * sessions end.
 * @module
 */

import type { Audit } from '../audit/audit.ts';
import type { TokenBook } from '../auth/token-book.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import type { Cancel } from '../base/ports.ts';
import type { Party } from '../mpc/service/party.ts';
import { DialBack } from '../net/diagnostics/dial-back.ts';
import type { Network } from '../net/network.ts';
import type { InvitationBook } from '../roster/invitation-book.ts';
import type { RosterService } from '../roster/service.ts';
import type { NodeFiles } from '../storage/cluster.ts';
import { openNodeStore } from '../storage/creation.ts';
import type { Store } from '../storage/store.ts';
import { assemble, type NodeDeps, type Parts } from './assembly.ts';
import { watchBackup } from './backup/last-backup.ts';
import type { BackupMaker } from './backup/maker.ts';
import type { Silence } from './backup/silence-after-restore.ts';
import type { LiveSettings } from './config-reload.ts';
import { outlooks } from './key-outlook.ts';
import type { Leadership } from './leader-tasks/leadership.ts';
import { refreshRivalShares } from './leader-tasks/rival-shares.ts';
import { Fitness } from './readiness/fitness.ts';
import { isBearable } from './readiness/troubles.ts';
import type { Backends } from './records/backends.ts';
import { publishRoster, type Records } from './records/records.ts';

/** Time for running sessions to end at a stop, which may take 5 s in all (P1). */
const DRAIN_MS = 2_500;
/** Delay of a probe of the record store after peers connected or disconnected. */
const PROBE_SOON_MS = 400;
/** Time between two probes while the record store is not healthy. */
const PROBE_AGAIN_MS = 2_000;
/** Delay before this node announces a new term: a new leader has more urgent work. */
const ANNOUNCE_TERM_MS = 300;

/** A running node with all its parts. */
export class Node {
  readonly deps: NodeDeps;
  readonly startedAt: number;
  readonly store: Store;
  readonly roster: RosterService;
  readonly invitations: InvitationBook;
  readonly records: Records;
  readonly party: Party;
  readonly network: Network;
  readonly leadership: Leadership;
  /** Shows and switches the backends of the record store and of discovery. */
  readonly backends: Backends;
  readonly liveSettings: LiveSettings;
  readonly backups: BackupMaker;
  readonly audit: Audit;
  /** By which programs reach this node over HTTP. */
  readonly tokens: TokenBook;
  /** Whether disk, clock and network let this node do its part. */
  readonly fitness: Fitness;
  /** Has members dial this node. */
  readonly dialBack: DialBack;
  /** Present on a voter that was restored from a backup: it must not vote. */
  readonly silence: Silence | undefined;
  /** Computes which keys can sign, and caches the result for the warnings. */
  readonly keyOutlooks = outlooks();
  /** Why this node will not be admitted: the final refusal of its request to join. */
  joinRefusal: BzzzError | undefined;
  /** Addresses to listen on that this host does not have yet. The start waits for them. */
  missingAddresses: readonly string[] = [];
  readonly #ends: Cancel[] = [];
  #probe: Cancel | undefined;
  #announcement: Cancel | undefined;
  readonly #listening = Promise.withResolvers<void>();
  #draining = false;

  private constructor(parts: Parts, deps: NodeDeps) {
    this.deps = deps;
    this.startedAt = deps.clock.now();
    this.store = parts.store;
    this.roster = parts.roster;
    this.invitations = parts.invitations;
    this.records = parts.records;
    this.party = parts.party;
    this.network = parts.network;
    this.leadership = parts.leadership;
    this.backends = parts.backends;
    this.liveSettings = parts.liveSettings;
    this.backups = parts.backups;
    this.audit = parts.audit;
    this.tokens = parts.tokens;
    this.silence = parts.silence;
    this.dialBack = new DialBack({ ...parts, ...deps });
    this.fitness = new Fitness({
      store: parts.store,
      network: parts.network,
      roster: parts.roster,
      clock: deps.clock,
      log: deps.log.child({ component: 'fitness' }),
      changed: () => this.#announce(),
    });
  }

  /**
   * Opens and connects all parts. Nothing listens yet.
   * @throws what {@link openNodeStore} throws; WRONG_PASSPHRASE, KEYSTORE_LOCKED, DISK_FAILED,
   * LOOSE_PERMISSIONS, BAD_MESSAGE for a damaged roster. Then everything is closed again.
   */
  static async open(files: NodeFiles, deps: NodeDeps): Promise<Node> {
    const store = await openNodeStore(files, deps.effective.config.keyPassphraseFile !== undefined);
    try {
      return await assemble(store, files, deps, (parts) => new Node(parts, deps));
    } catch (thrown) {
      await store.close();
      throw thrown;
    }
  }

  get draining(): boolean {
    return this.#draining;
  }

  /** Why this node cannot do its part; empty when it is ready. */
  unready(): readonly string[] {
    const troubles = this.fitness.troubles().map(({ reason }) => reason);
    return [...this.#refusals(), ...troubles, ...this.leadership.ended()];
  }

  /** Whether this node takes new sessions. With a wrong clock it does, though it is not ready. */
  takesWork(): boolean {
    return this.fitness.troubles().every(isBearable) && this.#refusals().length === 0;
  }

  #refusals(): readonly string[] {
    const reasons = this.missingAddresses.map(
      (at) => `this host does not have the address ${at} yet`,
    );
    reasons.push(...this.party.unready());
    const ask = 'ask a voter for `bzzz invite`, then `bzzz join STRING`';
    if (this.joinRefusal !== undefined) {
      reasons.push(`not admitted: ${this.joinRefusal.message}; ${ask}`);
    } else if (this.roster.standing === 'removed') reasons.push(`removed from the roster; ${ask}`);
    else if (this.roster.standing !== 'member') reasons.push('not admitted yet');
    return reasons;
  }

  /** Resolves when this node listens, and its addresses are known. */
  get listening(): Promise<void> {
    return this.#listening.promise;
  }

  async start(): Promise<void> {
    const { roster, party, network, records, deps } = this;
    await party.start();
    await records.backends.start();
    await records.content.start();
    await network.start();
    records.exchange.start();
    this.#listening.resolve();
    await this.leadership.start();
    this.#ends.push(
      network.announcer.onChange(({ peerId }) => this.audit.witness.meet(peerId)),
      network.announcer.onChange(({ peerId }) => party.peerAnnounced(peerId)),
      roster.onChange((view) => {
        deps.recorder.violations.keep((peer) => view.members.has(peer));
        records.backends.membersChanged();
        records.content.membersChanged();
        deps.events.emit('roster.changed', { epoch: view.epoch, members: view.members.size });
        this.#announce();
        this.#probeSoon();
        if (roster.standing === 'removed') this.#removed();
      }),
      network.direct.onPeer((peer, live) => {
        if (live) party.peerConnected(peer);
        this.#probeSoon();
      }),
      records.backends.choice.onChange(() => this.#probeSoon()),
      this.#publishRoster(),
      this.leadership.onLeader(() => this.#announceLater()),
      watchBackup({
        clock: deps.clock,
        keys: () => party.keyAges(),
        backups: this.backups,
        ignored: () => this.liveSettings.current.ignoreWarnings,
        tell: (gap) =>
          network.announcer.update({
            backupOutdated: gap === 'outdated',
            backupMissing: gap === 'missing',
          }),
      }),
    );
    this.silence?.onDemoted(() => this.#announce());
    const stopped = new AbortController();
    this.#ends.push(() => stopped.abort());
    void refreshRivalShares(
      {
        keys: () => party.keysWithRivalShares(),
        refresh: (key, signal) => party.changeKey({ key }, signal),
        clock: deps.clock,
        logger: deps.log.child({ component: 'mpc' }),
      },
      stopped.signal,
    );
    this.fitness.start();
    this.#announce();
    this.#probeEvery();
  }

  /**
   * Hands over the leadership, announces the stop, lets running sessions end, and stops all parts.
   * @param force returns true to skip the first three steps.
   */
  async stop(force: () => boolean): Promise<void> {
    this.#draining = true;
    if (!force()) {
      // First, because changes of the roster wait while there is no leader.
      await this.leadership.handOver();
      await this.network.announcer.flush({ partyReady: false, draining: true });
      await this.party.drain(DRAIN_MS);
    }
    this.fitness.stop();
    for (const end of this.#ends) end();
    this.#probe?.();
    this.#announcement?.();
    await this.leadership.stop();
    await this.party.stop();
    await this.records.exchange.stop();
    await this.records.content.stop();
    await this.records.backends.stop();
    await this.network.stop();
    await this.roster.close();
    this.deps.recorder.attach(undefined);
    await this.audit.close();
    await this.tokens.stop();
    await this.store.close();
  }

  /**
   * Publishes roster entries as records: the leader does so, or every voter without an election.
   */
  #publishRoster(): Cancel {
    const { roster, records, leadership, deps } = this;
    const isTurn = () =>
      leadership.isEnabled
        ? leadership.election.isLeader
        : roster.view.voters.includes(roster.self);
    const publisher = publishRoster(roster, records, { ...deps, isTurn });
    const unsubscribe = leadership.onLeader(() => publisher.newest());
    return () => {
      unsubscribe();
      publisher.stop();
    };
  }

  #removed(): void {
    const { log, events } = this.deps;
    const { code, message, hint } = removedError(this.roster.view.clusterName);
    log.error({ code, hint }, message);
    events.emit('roster.removed', { code, message });
  }

  #announce(): void {
    const partyReady = this.takesWork();
    const { isEnabled } = this.leadership;
    const term = isEnabled ? { term: this.leadership.election.term } : {};
    const restored = this.silence === undefined ? {} : { restored: this.silence.stage };
    this.network.announcer.update({ partyReady, draining: this.#draining, ...term, ...restored });
  }

  #announceLater(): void {
    this.#announcement ??= this.deps.clock.after(ANNOUNCE_TERM_MS, () => {
      this.#announcement = undefined;
      this.#announce();
    });
  }

  #probeSoon(ms = PROBE_SOON_MS): void {
    this.#probe?.();
    this.#probe = this.deps.clock.after(ms, () => this.#probeNow());
  }

  #probeEvery(): void {
    this.#probe?.();
    const { healthCheckInterval } = this.liveSettings.current;
    this.#probe = this.deps.clock.after(healthCheckInterval, () => this.#probeNow());
  }

  #probeNow(): void {
    // A failed probe is a result, not an error; this rejects only while the node stops.
    this.records.backends.probe().then(
      ({ status }) => (status === 'healthy' ? this.#probeEvery() : this.#probeSoon(PROBE_AGAIN_MS)),
      (error: unknown) => this.deps.log.debug({ error: errorText(error) }, 'probe ended'),
    );
  }
}

/** The error on a host that was removed from the roster, in the log and in every refusal. */
export const removedError = (cluster: string): BzzzError =>
  new BzzzError('REMOVED_FROM_ROSTER', `this host was removed from the roster of ${cluster}`);
