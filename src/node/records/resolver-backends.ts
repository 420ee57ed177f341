/**
 * Reads `ucxl://` addresses on behalf of operators. The selected backend of the component
 * `resolver` decides where the data comes from. A record's holders are the hosts that store its
 * replicas.
 *
 * | backend | reads from                                              |
 * | ------- | ------------------------------------------------------- |
 * | mock    | this host's disk                                        |
 * | real    | a majority of the holders; fails if too few respond     |
 * | hybrid  | this host's disk, and on a miss from the holders        |
 *
 * A consistent read uses `real`, whichever backend is selected. While this host may have missed
 * writes, as after a pause, `hybrid` tries a quorum read too, and marks the result stale if it fails.
 *
 * `real` and `hybrid` serve a repeated read of a signing result from the cache.
 *
 * Elections and signing read records directly, so switching this backend does not affect them.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { graceMs } from '../../base/overload.ts';
import type { Backend } from '../../base/switch.ts';
import { majority } from '../../roster/entry.ts';
import { type ConcreteAddress, format, series } from '../../ucxl/address.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import type { ReadOptions } from '../../ucxl/reader.ts';
import type { Opened, Resolver } from '../../ucxl/resolver.ts';
import { notFound, notFoundUncertain } from '../../ucxl/select.ts';
import { LATEST } from '../../ucxl/temporal.ts';
import type { HistoryEntry } from '../../ucxl/versions/queries/history.ts';
import type { Navigation } from '../../ucxl/versions/queries/navigate.ts';
import type { CatchUp } from '../../ucxl/versions/quorum/catch-up.ts';
import type { ReadResult } from '../../ucxl/versions/quorum/quorum-read.ts';
import type { VersionAntiEntropy } from '../../ucxl/versions/sync/anti-entropy.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';
import type { Announcements } from './announcements.ts';
import { MemberBackends, type MemberBackendsDeps } from './member-backends.ts';

export interface ResolverBackendsDeps extends MemberBackendsDeps {
  /** The initial backend. */
  readonly backend: Backend;
  readonly resolver: Resolver;
  readonly versions: Pick<Versions, 'history' | 'navigate' | 'isStale'>;
  readonly announcements: Announcements;
  readonly exchange: {
    readonly isEnabled: boolean;
    readonly antiEntropy: Pick<VersionAntiEntropy, 'checkForGap'>;
    readonly catchUp: Pick<CatchUp, 'forRead' | 'writeBack'>;
  };
}

type Freshness = Pick<ReadOptions, 'consistent' | 'caughtUp'>;

/** How long an ordinary read waits for a quorum read. An overloaded host waits up to twice as long. */
const GAP_WAIT_MS = 1_000;

const READ_OPTIONS: Readonly<Record<Backend, ReadOptions>> = {
  mock: { localOnly: true },
  real: { merge: true, strict: true },
  hybrid: {},
};

export class ResolverBackends {
  readonly backends: MemberBackends;
  readonly #deps: ResolverBackendsDeps;

  constructor(deps: ResolverBackendsDeps) {
    this.#deps = deps;
    const consequence = {
      hybrid: 'reads may miss recent writes from other hosts',
      real: 'reads will fail',
    };
    this.backends = new MemberBackends(
      { component: 'resolver', backend: deps.backend, consequence },
      deps,
    );
  }

  /**
   * @throws the errors of `Resolver.open`; NO_QUORUM if a quorum read gets too few responses;
   * BAD_REQUEST for a consistent read of a built-in record.
   */
  open(address: string, options: ReadOptions = {}): Promise<Opened> {
    const { resolver, announcements } = this.#deps;
    return this.#read(
      address,
      options.consistent === true,
      (target, backend, freshness) => {
        // Content is verified by hash, so one host's copy is enough.
        if (freshness.consistent) return resolver.open(target, freshness);
        if (announcements.has(target)) return announcements.open(target, backend);
        return resolver.open(target, { ...options, ...freshness, ...READ_OPTIONS[backend] });
      },
      ({ source }) => source === 'local' || source === 'cache',
    );
  }

  /** @throws the errors of `Versions.history` and of `open`. */
  history(
    address: string,
    limit: number,
    before?: number,
    consistent = false,
  ): Promise<readonly HistoryEntry[]> {
    return this.#read(address, consistent, (target) =>
      this.#deps.versions.history(target, limit, before),
    );
  }

  /** @throws the errors of `Versions.navigate` and of `open`. */
  navigate(from: string, steps: number, consistent = false): Promise<Navigation> {
    return this.#read(from, consistent, (target) => this.#deps.versions.navigate(target, steps));
  }

  /**
   * @param isLocal is omitted by reads of the history, which use versions even to find a pin.
   */
  async #read<T>(
    address: string,
    consistent: boolean,
    work: (target: ConcreteAddress, backend: Backend, freshness: Freshness) => Promise<T>,
    isLocal?: (result: T) => boolean,
  ): Promise<T> {
    const { resolver, exchange } = this.#deps;
    const target = resolver.expand(parseConcrete(address));
    const at = series(target);
    if (consistent && !resolver.hasVersions({ ...target, temporal: LATEST })) throw builtIn(at);
    const usesVersions = (): boolean => consistent || !isLocal || resolver.hasVersions(target);
    const read = async (backend: Backend): Promise<T> => {
      let freshness: Freshness = {};
      try {
        if (backend === 'real' && usesVersions()) {
          const isLatest = isLocal !== undefined && target.temporal.form === 'latest';
          const quorum = await exchange.catchUp.forRead(at, isLatest ? 'latest' : 'history');
          freshness = { consistent: true };
          return await this.#writingBack(target, quorum, work(target, backend, freshness));
        }
        if (this.#checkForGap() && usesVersions()) {
          freshness = { caughtUp: backend === 'hybrid' && (await this.#tryQuorumRead(at)) };
        }
        return await work(target, backend, freshness);
      } catch (thrown) {
        const { code, details } = toBzzzError(thrown);
        const isAbsent = code === 'NOT_FOUND' && details.version === undefined;
        // The majority has confirmed the absence, even if this host is behind on other addresses.
        if (freshness.consistent) throw isAbsent ? notFound(target) : thrown;
        if (consistent && code === 'NO_QUORUM') throw this.#noQuorum(target);
        const isUncertain = isAbsent && freshness.caughtUp === false;
        throw withBackendHint(isUncertain ? notFoundUncertain(target) : thrown, target, backend);
      }
    };
    return this.backends.serve(at, read, isLocal ?? (() => true), consistent ? 'real' : undefined);
  }

  /** Holds back a result, or the news of a deletion, until every later quorum read will include it. */
  async #writingBack<T>(
    target: ConcreteAddress,
    quorum: ReadResult,
    result: Promise<T>,
  ): Promise<T> {
    const [outcome] = await Promise.allSettled([result]);
    if (outcome.status === 'fulfilled' || toBzzzError(outcome.reason).code === 'GONE') {
      await this.#deps.exchange.catchUp
        .writeBack(series(target), quorum)
        .catch((thrown: unknown) => {
          throw toBzzzError(thrown).code === 'NO_QUORUM' ? this.#noQuorum(target) : thrown;
        });
    }
    return result;
  }

  /** A host that is stale anyway responds at once, and marks its result. */
  #checkForGap(): boolean {
    const { exchange, roster, versions } = this.#deps;
    const need = majority(roster.view.members.size) - 1;
    return exchange.antiEntropy.checkForGap(need) && !versions.isStale;
  }

  /** Resolves to false if the quorum read fails or takes too long for an ordinary read. */
  #tryQuorumRead(at: string): Promise<boolean> {
    const { clock, exchange } = this.#deps;
    const waitMs = GAP_WAIT_MS + Math.min(GAP_WAIT_MS, graceMs(clock));
    return new Promise((resolve) => {
      const cancel = clock.after(waitMs, () => resolve(false));
      void exchange.catchUp
        .forRead(at)
        .then(
          () => resolve(true),
          () => resolve(false),
        )
        .finally(cancel);
    });
  }

  get #quorumProblem(): string {
    const { exchange, roster } = this.#deps;
    if (roster.status !== 'member') return 'this host is not a member of the cluster';
    if (!exchange.isEnabled) return 'the sync backend of this host is local (BZZZ_SYNC_BACKEND)';
    const state = `this host is ${this.backends.connectivity}`;
    return this.backends.hasMajority
      ? `${state}, of which some are slow or still copying data`
      : state;
  }

  #noQuorum(target: ConcreteAddress): BzzzError {
    return new BzzzError('NO_QUORUM', `cannot read ${format(target)}: too few hosts responded`, {
      why: `a consistent read requires a majority of the hosts, and ${this.#quorumProblem}`,
      hint: 'try again or use another host; an ordinary read returns the local copy, which may be out of date',
    });
  }
}

const builtIn = (at: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `cannot read the built-in record ${at} consistently`, {
    why: 'only files have versions that a majority of the hosts acknowledges',
    hint: 'use an ordinary read',
  });

/** If another backend could have succeeded, replaces the error with one that names the setting. */
function withBackendHint(thrown: unknown, target: ConcreteAddress, backend: Backend): unknown {
  const { code } = toBzzzError(thrown);
  const requested = format(target);
  if (backend === 'mock' && code === 'NOT_FOUND') {
    return new BzzzError('NOT_FOUND', `${requested} not found on this host`, {
      why: 'other hosts were not queried because the resolver backend is local (BZZZ_RESOLVER_BACKEND)',
      hint: 'run `bzzz backend set resolver hybrid` to query other hosts too',
    });
  }
  if (backend === 'real' && code === 'NO_QUORUM') {
    return new BzzzError('NO_QUORUM', `cannot read ${requested}: too few hosts responded`, {
      why: 'the resolver backend is dht (BZZZ_RESOLVER_BACKEND), which requires a majority of the hosts',
      hint: 'run `bzzz backend set resolver hybrid` to fall back to local data',
    });
  }
  return thrown;
}
