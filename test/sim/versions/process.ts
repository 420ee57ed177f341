/**
 * A simulated process that runs the real version store, writer and exchange on simulated I/O. It
 * may crash at any I/O call, after which none of its calls has an effect or returns.
 */
import { millis } from '../../../src/base/brands.ts';
import type { Clock, Logger } from '../../../src/base/ports.ts';
import { selfAgent } from '../../../src/ucxl/agents.ts';
import { BallotStore } from '../../../src/ucxl/versions/conditional/ballot-store.ts';
import { Compactor } from '../../../src/ucxl/versions/erase/compactor.ts';
import { Eraser } from '../../../src/ucxl/versions/erase/eraser.ts';
import { Expiry } from '../../../src/ucxl/versions/erase/expiry.ts';
import { Purges } from '../../../src/ucxl/versions/erase/purges.ts';
import { VersionRetention } from '../../../src/ucxl/versions/erase/retention.ts';
import { Uploads } from '../../../src/ucxl/versions/erase/uploads.ts';
import { Exchange } from '../../../src/ucxl/versions/exchange.ts';
import { SyncState } from '../../../src/ucxl/versions/quorum/sync-state.ts';
import { ContentStore } from '../../../src/ucxl/versions/store/content-store.ts';
import { VersionStore } from '../../../src/ucxl/versions/store/store.ts';
import { WantList } from '../../../src/ucxl/versions/store/want-list.ts';
import { Versions } from '../../../src/ucxl/versions/versions.ts';
import { VersionWriter } from '../../../src/ucxl/versions/writer.ts';
import { memoryKeyValue } from '../../support/world.ts';
import type { DiskUser } from '../disk.ts';
import type { Endpoint } from '../endpoint.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

/** Use a new promise each time, because a shared one would keep its waiters in memory. */
const never = (): Promise<never> => new Promise(() => {});
/** The simulator has no other work to yield to. */
const nextTurn = async (): Promise<void> => {};
const WALL = Date.UTC(2026, 0, 1);

/** The components of a process that has started. */
export interface Service {
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly exchange: Exchange;
  readonly writer: VersionWriter;
  readonly versions: Versions;
  readonly purges: Purges;
}

export class Process implements DiskUser {
  readonly host: Host;
  readonly world: World;
  readonly endpoint: Endpoint;
  service: Service | undefined;
  dead = false;

  constructor(host: Host) {
    this.host = host;
    this.world = host.world;
    this.endpoint = host.world.net.endpointOf(this);
  }

  /** Runs `callback` after `ms`, if the process is still alive. */
  later(ms: number, callback: () => void): () => void {
    return this.world.at(ms, () => {
      if (!this.dead) callback();
    });
  }

  lives(): Promise<void> {
    return this.dead ? never() : Promise.resolve();
  }

  async passes(moment: string): Promise<void> {
    if (this.dies(moment)) return never();
    const { plan, rng, peaceful } = this.world;
    if (!peaceful && moment !== 'written' && moment !== 'synced' && rng.chance(plan.disk)) {
      await new Promise<void>((resolve) => void this.later(rng.between(0, plan.diskMs), resolve));
    }
    return this.lives();
  }

  /** Randomly crashes the process. Returns whether it is dead. */
  dies(moment: string): boolean {
    const { world, host } = this;
    if (!this.dead && !world.peaceful && world.rng.chance(world.plan.crashRate)) {
      world.trace(host, `crashes at: ${moment}`);
      host.kill(world.rng.chance(0.5));
    }
    return this.dead;
  }

  get clock(): Clock {
    const { host, world } = this;
    return {
      wallMs: () => Math.floor(WALL + host.wallOffset + world.now),
      now: () => millis(world.now),
      after: (ms, fn) => this.later(ms, fn),
    };
  }

  /** Starts the components on this host's disk, as the daemon does. */
  async start(): Promise<void> {
    const { host, world, clock } = this;
    const { clusterId, checker } = world;
    const { signer } = host;
    const { direct } = this.endpoint;
    const port = host.disk.port(this);
    const kv = world.hasFloors ? world.ledger.observed(host, port) : port;
    const contents = await ContentStore.open(kv);
    const store = await VersionStore.open({
      kv,
      contents,
      clusterId,
      clock,
      nextTurn,
      random: world.randomOf(host),
      memberCount: () => world.hosts.length,
      mayWrite: (author, { agent }) => {
        if (!host.knows(author)) return undefined;
        return agent === 'shared' || agent === selfAgent(author);
      },
    });
    const wantList = await WantList.open({ kv, store, contents });
    const purges = await Purges.open({ kv, store, contents, nextTurn });
    const purging = world.hasPurges ? { purges } : {};
    const log = this.#logger();
    const voters = world.hosts.map(({ id }) => id);
    const exchange = new Exchange({
      // No invariant may depend on the verdicts, so each host suspects the others in turn.
      speed: {
        isSlow: (peer) => peer !== host.id && peer === voters[(world.now >> 12) % voters.length],
      },
      ...purging,
      signer,
      clusterId,
      store,
      contents,
      kv,
      rule: () => world.rule,
      wantList,
      ballots: checker.ballots.observed(host, await BallotStore.open(kv, clock.now())),
      direct,
      clock,
      log,
      isEnabled: () => true,
      isObserver: () => false,
      roundTrip: () => null,
      mustAbstain: () => false,
      onRollback: () => {},
      verifyAhead: nextTurn,
      nextTurn,
      roster: () => [{ voters, members: voters.filter((id) => host.knows(id)) }],
      // The roster never changes here. test/ucxl/versions/member-changes.test.ts covers that.
      syncState: await SyncState.open(memoryKeyValue(), 0),
      forked: (one, other) => checker.checkFork(one, other),
      refused: (peer, reason) => checker.fail('A5', `${host.name} refuses ${peer}: ${reason}`),
    });
    const members = () => voters.filter((id) => host.knows(id));
    const writer = new VersionWriter({
      ...purging,
      store,
      contents,
      exchange,
      signer,
      clusterId,
      clock,
      members,
    });
    const large = {
      isWanted: () => false,
      isStoring: () => false,
      unpin: nextTurn,
      publish: nextTurn,
    };
    const connected = () => direct.connected();
    const parts = { kv, store, contents, purges, exchange, writer, clock, log, large, nextTurn };
    const compactor = new Compactor(parts);
    const copies = { delete: nextTurn, sweep: nextTurn };
    const eraser = new Eraser({ ...parts, copies, flush: () => compactor.flush() });
    const uploads = new Uploads({ ...parts, isInSync: () => true });
    const cautiousWallMs = clock.wallMs;
    const self = host.id;
    const versions = new Versions({
      ...parts,
      self,
      eraser,
      uploads,
      members,
      connected,
      cautiousWallMs,
    });
    const retention = new VersionRetention({
      ...parts,
      compactor,
      cautiousWallMs,
      rules: exchange.rules,
      mayWrite: (at) => at.includes('shared') || at === host.privateAddress,
      dropBelow: (at, seq) => versions.dropBelow(at, seq),
    });
    const expiry = new Expiry({
      ...parts,
      acceptedAt: (id) => exchange.voter.acceptedAt(id),
      expire: (value) => versions.expire(value),
      turn: () => voters.filter((id) => id === self || connected().includes(id)).indexOf(self),
    });
    await this.lives();
    this.service = { store, contents, exchange, writer, versions, purges };
    store.onAdded((version) => {
      checker.ballots.checkChosen(host, version);
      checker.watch(this, version.at).catch(() => {
        // The world has already recorded the violation, and will end the run.
      });
    });
    await checker.started(this);
    exchange.start();
    if (world.hasPurges) eraser.start();
    if (world.hasFloors) for (const task of [compactor, retention, expiry]) task.start();
    world.net.begin(host);
  }

  #logger(): Logger {
    const { world, host } = this;
    const say = (fields: object, message: string): void => {
      if (world.traces && !this.dead) world.trace(host, `   ${message} ${JSON.stringify(fields)}`);
    };
    const logger: Logger = {
      error: say,
      warn: say,
      info: say,
      debug: say,
      child: () => logger,
    };
    return logger;
  }
}
