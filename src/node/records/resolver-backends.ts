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
 * `real` and `hybrid` serve a repeated read of a signing result from the cache.
 *
 * Elections and signing read records directly, so switching this backend does not affect them.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Backend } from '../../base/switch.ts';
import { type ConcreteAddress, format, series } from '../../ucxl/address.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import type { ReadOptions } from '../../ucxl/reader.ts';
import type { Opened, Resolver } from '../../ucxl/resolver.ts';
import type { CatchUp } from '../../ucxl/versions/catch-up.ts';
import type { Navigation } from '../../ucxl/versions/navigate.ts';
import type { HistoryEntry, Versions } from '../../ucxl/versions/versions.ts';
import type { Announcements } from './announcements.ts';
import { MemberBackends, type MemberBackendsDeps } from './member-backends.ts';

export interface ResolverBackendsDeps extends MemberBackendsDeps {
  /** The initial backend. */
  readonly backend: Backend;
  readonly resolver: Resolver;
  readonly versions: Pick<Versions, 'history' | 'navigate'>;
  readonly announcements: Announcements;
  readonly exchange: { readonly catchUp: Pick<CatchUp, 'forRead'> };
}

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
   * @throws the errors of `Resolver.open`; NO_QUORUM if the backend `real` gets too few responses.
   */
  open(address: string, options: ReadOptions = {}): Promise<Opened> {
    const { resolver, announcements, exchange } = this.#deps;
    return this.#read(
      address,
      async (target, backend) => {
        if (announcements.has(target)) return announcements.open(target, backend);
        if (backend !== 'real' || !resolver.hasVersions(target)) {
          return resolver.open(target, { ...options, ...READ_OPTIONS[backend] });
        }
        await exchange.catchUp.forRead(series(target));
        // This host now knows the latest version. Its content is verified by hash, so one host's
        // copy is enough.
        return resolver.open(target, options);
      },
      ({ source }) => source === 'local' || source === 'cache',
    );
  }

  /** @throws the errors of `Versions.history` and of `open`. */
  history(address: string, limit: number, before?: number): Promise<readonly HistoryEntry[]> {
    return this.#readVersions(address, (target) =>
      this.#deps.versions.history(target, limit, before),
    );
  }

  /** @throws the errors of `Versions.navigate` and of `open`. */
  navigate(from: string, steps: number): Promise<Navigation> {
    return this.#readVersions(from, (target) => this.#deps.versions.navigate(target, steps));
  }

  #readVersions<T>(address: string, work: (target: ConcreteAddress) => Promise<T>): Promise<T> {
    return this.#read(
      address,
      async (target, backend) => {
        if (backend === 'real') await this.#deps.exchange.catchUp.forRead(series(target));
        return work(target);
      },
      () => true,
    );
  }

  async #read<T>(
    address: string,
    work: (target: ConcreteAddress, backend: Backend) => Promise<T>,
    isLocal: (result: T) => boolean,
  ): Promise<T> {
    const target = this.#deps.resolver.expand(parseConcrete(address));
    const read = async (backend: Backend): Promise<T> => {
      try {
        return await work(target, backend);
      } catch (thrown) {
        throw withBackendHint(thrown, target, backend);
      }
    };
    return this.backends.serve(series(target), read, isLocal);
  }
}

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
