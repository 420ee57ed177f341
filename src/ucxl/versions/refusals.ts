/**
 * Decides which error the client of a refused write gets. A client acts on CONFLICT and GONE, so they
 * must describe a version that a quorum has, and a repeated write must be able to succeed.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Address, series } from '../address.ts';
import { isShared } from '../agents.ts';
import { winnerOfTie } from './conditional/conditions.ts';
import type { Purges } from './erase/purges.ts';
import type { Exchange } from './exchange.ts';
import type { QuotaErrors } from './quota-errors.ts';
import type { ContentStore } from './store/content-store.ts';
import type { VersionStore } from './store/store.ts';
import { DELETION, type VersionWriter, type WriteOptions } from './writer.ts';

export interface RefusalsDeps {
  readonly store: Pick<VersionStore, 'history' | 'topHeads'>;
  readonly contents: Pick<ContentStore, 'get'>;
  readonly purges: Pick<Purges, 'markerOf'>;
  readonly exchange: Pick<Exchange, 'replicates' | 'catchUp' | 'fetcher'>;
  readonly writer: Pick<VersionWriter, 'write'>;
  readonly quotaErrors: Pick<QuotaErrors, 'explain'>;
}

/** See `VersionPutOptions`. */
interface RefusedWrite extends WriteOptions {
  readonly request?: string;
  readonly isVisible?: ((address: Address) => boolean) | undefined;
}

export class Refusals {
  readonly #deps: RefusalsDeps;

  constructor(deps: RefusalsDeps) {
    this.#deps = deps;
  }

  /**
   * Rethrows the error of a write. A refusal because of the latest version is a read of that version,
   * so like a consistent read it waits until a quorum has it.
   * @throws NO_QUORUM instead, if that fails.
   */
  async rethrow(targetOf: () => Address, options: RefusedWrite, thrown: unknown): Promise<never> {
    const { ifVersion, require: required, isReplicated } = options;
    const { code, details } = toBzzzError(thrown);
    if (code === 'TOO_LARGE') throw await this.#deps.quotaErrors.explain(thrown, options.isVisible);
    const isOutdated = code === 'CONFLICT' && details.newest !== undefined;
    const isDeleted = code === 'GONE' && details.purged !== true;
    if (!isOutdated && !isDeleted) throw thrown;
    if (ifVersion === undefined && required !== 'quorum') throw thrown;
    const { exchange } = this.#deps;
    const target = targetOf();
    const at = series(target);
    if (isOutdated) await this.#requireKnownOutcome(at, options, Number(details.newest));
    if (isOutdated) await this.#breakTie(target, options);
    if (!isShared(target) && required !== 'quorum') throw thrown;
    if (!(isReplicated ?? exchange.replicates(at))) throw thrown;
    if (await exchange.catchUp.settle(at)) throw thrown;
    throw new BzzzError('NO_QUORUM', `cannot write to ${at}: too few hosts responded`, {
      why: 'the write conflicts with the latest version on this host, which no quorum has confirmed',
      hint: 'start more hosts, or write through another host',
    });
  }

  /**
   * CONFLICT promises that no attempt of a conditional write was applied. That is not known once the
   * version that it would have created is deleted.
   * @throws GONE.
   */
  async #requireKnownOutcome(
    at: string,
    { ifVersion, request }: RefusedWrite,
    newest: number,
  ): Promise<void> {
    if (ifVersion === undefined || request === undefined || ifVersion >= newest) return;
    if (ifVersion >= (await this.#deps.store.history(at)).forgotten) return;
    throw new BzzzError('GONE', `version ${ifVersion} is not the latest version of ${at}`, {
      why: `version ${ifVersion + 1} was dropped, so it is not known whether an earlier attempt of this write created it`,
      hint: 'read the latest version, and write again with a new idempotency key unless it has your change',
      details: { dropped: true, newest },
    });
  }

  /**
   * If a write was refused only because of a tie (conditions.ts), stores the winner again under the
   * next number. Otherwise the client would read the same number, and be refused forever. This is a
   * conditional write itself, so it replaces no other version.
   * @throws the error of that write, unless another version got the number.
   */
  async #breakTie(target: Address, options: WriteOptions): Promise<void> {
    const { store, purges, writer } = this.#deps;
    const { ifVersion, replaces, isReplicated } = options;
    const at = series(target);
    const winner = winnerOfTie(await store.topHeads(at, LIMITS.versionParents));
    if (winner === undefined || winner.seq !== ifVersion || replaces !== undefined) return;
    // The loser may be a purge marker, whose effect a later version with this content would undo.
    const { pin, size, type } = (await purges.markerOf(winner)) ? DELETION : winner;
    const ttl = pin !== null && winner.ttlMs !== undefined && { ttlMs: winner.ttlMs };
    const content = pin === null ? undefined : await this.#smallContent(pin, size);
    try {
      await writer.write(
        target,
        { pin, size, type, ...(content && { content }) },
        {
          ifVersion,
          replaces: [winner],
          ...ttl,
          ...(isReplicated !== undefined && { isReplicated }),
        },
      );
    } catch (thrown) {
      const { code, message, reason, hint } = toBzzzError(thrown);
      if (code === 'CONFLICT') return;
      throw new BzzzError(code, `cannot write to ${at}`, {
        why: `concurrent writes share version ${ifVersion}, and renumbering the last one failed: ${message} (${reason})`,
        hint,
        details: { stored: false },
      });
    }
  }

  async #smallContent(pin: string, size: number): Promise<Uint8Array | undefined> {
    if (size > LIMITS.contentBytes) return undefined;
    const { contents, exchange } = this.#deps;
    const found = (await contents.get(pin)) ?? (await exchange.fetcher.find(pin));
    if (found instanceof Uint8Array) return found;
    return typeof found === 'string' ? undefined : found[1];
  }
}
