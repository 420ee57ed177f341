/**
 * The ports through which an administrator's commands reach the hosts and the client's own history.
 * connect.ts implements them. Any one host may lie in every response, or never respond.
 * @module
 */
import type { SignedList } from '../../access/list.ts';
import type { ListHash } from '../../access/types.ts';
import type { KeyId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import type { SuiteName } from '../../threshold/suite-names.ts';

export interface Member {
  readonly peerId: string;
  readonly name: string;
}

interface HostState {
  /** The host's current list. */
  readonly head: SignedList;
  readonly members: readonly Member[];
}

export interface ClusterKey {
  readonly keyId: KeyId;
  readonly name: string;
  readonly suite: SuiteName;
  /** Set if the key can act as an SSH key. */
  readonly fingerprint?: string;
  readonly guard?: { readonly approvals: number } | undefined;
  readonly allow?: readonly string[] | undefined;
  /** Set for a managed CA. */
  readonly ca?: object | undefined;
  readonly parties?: readonly { readonly peerId: string }[] | undefined;
}

/** One host, without failover. */
export interface ListHost extends Member {
  /** False for a host that has no vote, because the user's link lacks it. @default true */
  readonly isWitness?: boolean;
  state(signal: AbortSignal): Promise<HostState>;
  /** Returns one page of the lists that follow `after`, or of the host's whole chain. */
  history(after: ListHash | undefined, signal: AbortSignal): Promise<readonly SignedList[]>;
  /** Success is the host's confirmation. */
  submit(list: SignedList, signal: AbortSignal): Promise<void>;
  keys(signal: AbortSignal): Promise<readonly ClusterKey[]>;
  /** The other members, with the tags among their announced capabilities. */
  peers(signal: AbortSignal): Promise<readonly { peerId: string; capabilities: string[] }[]>;
}

/** The lists that this client has verified. The last one is the latest. */
export interface ListHistory {
  read(): Promise<readonly SignedList[]>;
  /** @param lineage a new latest list, after its ancestors. */
  add(lineage: readonly SignedList[]): Promise<void>;
}

export interface AdminDeps {
  readonly hosts: readonly ListHost[];
  /** The peer IDs of the observers. They get the list from the other hosts. */
  readonly observers?: readonly string[];
  readonly history: ListHistory;
  /** Returns the key ID that two hosts have confirmed for a name earlier. */
  readonly knownKeyId?: (name: string) => string | undefined;
  readonly clock: Clock;
  /** How long one host may take for one step. */
  readonly timeoutMs: number;
}

/**
 * Runs one step on a host within the timeout. Returns the error if it fails, because no single
 * host may end the command.
 */
export async function attempt<T>(
  { clock, timeoutMs }: AdminDeps,
  step: (signal: AbortSignal) => Promise<T>,
): Promise<T | BzzzError> {
  const { signal, end } = deadline(clock, timeoutMs);
  try {
    return await unlessAborted(signal, step(signal));
  } catch (thrown) {
    return toBzzzError(thrown);
  } finally {
    end();
  }
}

/** Runs a step on several hosts in parallel. The results are in the order of `hosts`. */
export async function askAll<T>(
  deps: AdminDeps,
  hosts: readonly ListHost[],
  step: (host: ListHost, signal: AbortSignal) => Promise<T>,
): Promise<{ answers: Map<ListHost, T>; failures: Map<ListHost, BzzzError> }> {
  const results = await Promise.all(
    hosts.map(async (host) => [host, await attempt(deps, (signal) => step(host, signal))] as const),
  );
  const answers = new Map<ListHost, T>();
  const failures = new Map<ListHost, BzzzError>();
  for (const [host, result] of results) {
    if (result instanceof BzzzError) failures.set(host, result);
    else answers.set(host, result);
  }
  return { answers, failures };
}

/** Picks the error to report if every host failed. A refusal explains more than an outage. */
export function mainFailure(failures: ReadonlyMap<Member, BzzzError>): BzzzError {
  const errors = [...failures.values()];
  return (
    errors.find(({ code }) => code !== 'DAEMON_UNREACHABLE' && code !== 'TIMEOUT') ??
    errors[0] ??
    new BzzzError('DAEMON_UNREACHABLE', 'no host responded')
  );
}
