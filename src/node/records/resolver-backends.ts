/**
 * Reads `ucxl://` addresses on behalf of operators. Files are read and listed with a quorum, unless
 * the caller accepts stale results or the operator has chosen to work offline.
 *
 * For other reads, the selected backend of the component `resolver` decides where the data comes
 * from. A record's holders are the hosts that store its replicas.
 *
 * | backend | reads from                                              |
 * | ------- | ------------------------------------------------------- |
 * | mock    | this host's disk                                        |
 * | real    | a majority of the holders; fails if too few respond     |
 * | hybrid  | this host's disk, and on a miss from the holders        |
 *
 * While this host may have missed writes, as after a pause, a stale read tries a quorum read too,
 * and marks its result if that fails.
 *
 * `real` and `hybrid` serve a repeated read of a signing result from the cache.
 *
 * Elections and signing read records directly, so switching this backend does not affect them.
 * @module
 */

import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { OR_READ_STALE } from '../../base/hints.ts';
import { graceMs } from '../../base/overload.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { type Backend, mainBackend } from '../../base/switch.ts';
import { majority } from '../../roster/entry.ts';
import type { Consistency } from '../../schemas/services.ts';
import { type ConcreteAddress, format, series } from '../../ucxl/address.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import type { ReadOptions } from '../../ucxl/reader.ts';
import type { Opened, Resolver } from '../../ucxl/resolver.ts';
import { notFound, notFoundUncertain } from '../../ucxl/select.ts';
import { LATEST } from '../../ucxl/temporal.ts';
import type { HistoryEntry } from '../../ucxl/versions/queries/history.ts';
import type { Navigation } from '../../ucxl/versions/queries/navigate.ts';
import type { CatchUp } from '../../ucxl/versions/quorum/catch-up.ts';
import type { QuorumListing, WriteBack } from '../../ucxl/versions/quorum/quorum-listing.ts';
import type { ReadResult } from '../../ucxl/versions/quorum/quorum-read.ts';
import type { VersionAntiEntropy } from '../../ucxl/versions/sync/anti-entropy.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';
import type { Announcements } from './announcements.ts';
import { isBarePinAddress } from './content.ts';
import { MemberBackends, type MemberBackendsDeps } from './member-backends.ts';

export interface ResolverBackendsDeps extends MemberBackendsDeps {
  /** The initial backend. */
  readonly backend: Backend;
  readonly resolver: Resolver;
  readonly versions: Pick<Versions, 'history' | 'navigate' | 'isStale'>;
  readonly announcements: Announcements;
  readonly exchange: {
    readonly isEnabled: boolean;
    readonly replicates: (at: string) => boolean;
    readonly listing: Pick<QuorumListing, 'read'>;
    readonly antiEntropy: Pick<VersionAntiEntropy, 'checkForGap'>;
    readonly catchUp: Pick<CatchUp, 'forRead' | 'writeBack'>;
  };
}

export interface OpenOptions extends Omit<ReadOptions, 'consistent'>, Consistency {
  /** Set if the caller returns the content, which is ambiguous while the file has conflicts. */
  readonly isForContent?: boolean;
}

type Freshness = Pick<ReadOptions, 'consistent' | 'caughtUp'>;

/** How long a stale read waits for a quorum read. An overloaded host waits up to twice as long. */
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
      hybrid: 'reads that need a quorum will fail',
      real: 'reads will fail',
    };
    this.backends = new MemberBackends(
      { component: 'resolver', backend: deps.backend, consequence },
      deps,
    );
  }

  /**
   * @throws the errors of `Resolver.open`; NO_QUORUM if a quorum read gets too few responses;
   * BAD_REQUEST for a consistent read of a built-in record; CONFLICT with `isForContent`.
   */
  open(
    address: string,
    { consistent, isForContent, ...options }: OpenOptions = {},
  ): Promise<Opened> {
    const { resolver, announcements } = this.#deps;
    return this.#read(
      address,
      consistent,
      (target, backend, freshness) => {
        if (freshness.consistent) {
          // Content is verified by hash, so one host's copy is enough.
          const opened = resolver.open(target, freshness);
          return isForContent ? withoutConflicts(target, opened) : opened;
        }
        if (announcements.has(target)) return announcements.open(target, backend);
        return resolver.open(target, { ...options, ...freshness, ...READ_OPTIONS[backend] });
      },
      ({ source }) => source === 'local' || source === 'cache',
    );
  }

  /**
   * Runs a query over this host's versions, once it has those of a quorum.
   * @param query gets no `writeBack` if the result may be stale.
   * @throws NO_QUORUM; the errors of `QuorumListing.read`.
   */
  async list<T>(
    { consistent }: Consistency,
    query: (writeBack?: WriteBack) => Promise<T>,
  ): Promise<T> {
    const { exchange } = this.#deps;
    const backend = mainBackend(this.backends.choice.state);
    if (!(consistent ?? (exchange.isEnabled && !this.backends.isOffline(backend)))) return query();
    try {
      return await query(await exchange.listing.read());
    } catch (thrown) {
      throw toBzzzError(thrown).code === 'NO_QUORUM' ? this.#noQuorum('list files') : thrown;
    }
  }

  /** @throws the errors of `Versions.history` and of `open`. */
  history(
    address: string,
    limit: number,
    before?: number,
    consistent?: boolean,
  ): Promise<readonly HistoryEntry[]> {
    return this.#read(address, consistent, (target) =>
      this.#deps.versions.history(target, limit, before),
    );
  }

  /** @throws the errors of `Versions.navigate` and of `open`. */
  navigate(from: string, steps: number, consistent?: boolean): Promise<Navigation> {
    return this.#read(from, consistent, (target) => this.#deps.versions.navigate(target, steps));
  }

  /**
   * @param isLocal is omitted by reads of the history, which use versions even to find a pin.
   */
  async #read<T>(
    address: string,
    requested: boolean | undefined,
    work: (target: ConcreteAddress, backend: Backend, freshness: Freshness) => Promise<T>,
    isLocal?: (result: T) => boolean,
  ): Promise<T> {
    const { resolver, exchange } = this.#deps;
    const target = resolver.expand(parseConcrete(address));
    const at = series(target);
    const isFile = resolver.hasVersions({ ...target, temporal: LATEST });
    if (requested && !isFile) throw builtIn(at);
    const selected = this.backends.choice.backendFor(at);
    const isBarePin = target.temporal.form === 'pin' && isBarePinAddress(target);
    const isOnline = exchange.replicates(at) && !this.backends.isOffline(selected);
    const consistent = requested ?? (isFile && !isBarePin && isOnline);
    const mayBeStale = isFile && requested === false && selected === 'real';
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
        if (consistent && code === 'NO_QUORUM') throw this.#noQuorum(`read ${format(target)}`);
        const isUncertain = isAbsent && freshness.caughtUp === false;
        throw withBackendHint(isUncertain ? notFoundUncertain(target) : thrown, target, backend);
      }
    };
    const backend = consistent ? 'real' : mayBeStale ? 'hybrid' : selected;
    return this.backends.serve(at, read, isLocal ?? (() => true), backend);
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
          throw toBzzzError(thrown).code === 'NO_QUORUM'
            ? this.#noQuorum(`read ${format(target)}`)
            : thrown;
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

  /** Resolves to false if the quorum read fails or takes too long for a stale read. */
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

  #noQuorum(action: string): BzzzError {
    return new BzzzError('NO_QUORUM', `cannot ${action}: too few hosts responded`, {
      why: `a consistent read requires a majority of the hosts, and ${this.#quorumProblem}`,
      hint: `try again or use another host${OR_READ_STALE}`,
    });
  }
}

/** @throws CONFLICT if the address leaves open which of several versions it means. */
async function withoutConflicts(target: ConcreteAddress, opened: Promise<Opened>): Promise<Opened> {
  if (target.temporal.form !== 'latest' || target.query.siblings) return opened;
  const { conflicts, version, pin } = await opened.catch((thrown: unknown) => {
    const { code, details } = toBzzzError(thrown);
    if (code !== 'GONE' || details.conflicts === undefined) throw thrown;
    return { conflicts: details.conflicts, version: details.version, pin: null };
  });
  if (conflicts === undefined) return opened;
  const at = series(target);
  throw new BzzzError('CONFLICT', `${at} has ${counted(conflicts + 1, 'conflicting version')}`, {
    why: 'they were written independently, such as on both sides of a network partition',
    hint: `list them with \`bzzz history ${shellQuote(at)}\`, and read one with --at or merge them with \`bzzz edit\``,
    details: { conflicts, version, pin },
  });
}

const builtIn = (at: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `cannot read the built-in record ${at} consistently`, {
    why: 'only files have versions that a majority of the hosts acknowledges',
    hint: 'omit --consistent',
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
