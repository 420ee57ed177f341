/** The history of a round: what clients requested and saw, and which faults were in effect. */

/** A file's content, which is unique to its write. Null for a deleted or missing file. */
export type Value = string | null;

export interface Version {
  readonly id: string;
  readonly version: number;
  readonly value: Value;
  readonly parents: readonly string[];
  /** Whether the history lists it as a conflicting version. */
  readonly isSibling: boolean;
}

export interface Latest {
  /** 0 if the address was never written. */
  readonly version: number;
  readonly value: Value;
  readonly conflicts: number;
}

export interface WriteRequest {
  readonly address: string;
  /** The idempotency key, which the attempts of one write share. */
  readonly key: string;
  readonly value: Value;
  readonly ifVersion?: number;
  /** Absent for a default write, which needs a quorum. */
  readonly ack?: 'local' | 'one';
  /** The number of versions that the address keeps. */
  readonly keep?: number;
}

/** A lock or a value with a TTL. */
export interface Lease {
  readonly address: string;
  readonly ttlMs: number;
}

export interface Session {
  readonly id: string;
  readonly state: string;
  readonly overdueMs: number;
  readonly hasReason: boolean;
  readonly culprits: readonly string[];
}

export interface SignRequest {
  readonly key: string;
  readonly message: string;
  readonly path?: string;
}

type StoredKind =
  'file' | 'large file' | 'history' | 'purge' | 'key' | 'signature' | 'certificate' | 'revocation';

/** The input of each kind of operation, and its output on success. Observations have no output. */
interface Kinds {
  write: [WriteRequest, { version: number; ack: string }];
  read: [
    /** A read is `consistent` unless it has the option `stale`. A listing reads each of its files. */
    { address: string; consistent: boolean; isHostPaused?: true; isListing?: true },
    Latest & { matchesHash: boolean; stale: boolean },
  ];
  purge: [{ address: string }, { version: number }];
  'final-file': [{ address: string; latest: Latest; versions: readonly Version[] }];
  'final-content': [{ address: string; value: string; isReadable: boolean }];
  'earlier-file': [{ address: string; before: Latest; now: Latest }];
  /** The output is what the host has, in the terms of `expected`. */
  'earlier-data': [{ what: StoredKind; name: string; expected: string }, string];
  'watch-event': [
    { address: string; event: string; version: number; value: Value; writeId?: string | undefined },
  ];
  'watch-end': [{ connections: number }];
  compact: [{ address: string; keep: number }, { first: number }];
  /** A host's own copy of a history that is compacted, including its conflicting versions. */
  'kept-history': [
    { address: string; isFinal?: true },
    { versions: readonly Pick<Version, 'version' | 'value'>[] },
  ];
  /** An event of the one watcher of a linear history that is compacted. */
  'kept-event': [{ address: string; version: number; lagged: boolean }];
  acquire: [Lease & { owner: string }, { token: number; waitedMs: number }];
  renew: [Lease & { owner: string; token: number }, { token: number; waitedMs: number }];
  release: [{ address: string; owner: string }, object];
  /** It lasts from the return of the library's `lock` until the signal was last seen not to abort. */
  'library-lock': [{ address: string; token: number }];
  'ttl-write': [Lease, { version: number }];
  /** A consistent read, or the event of an expiry. */
  'ttl-read': [{ address: string; isEvent?: true }, { version: number; exists: boolean }];
  /** It lasts from an owner's death until another client has the lock, or finds the value gone. */
  takeover: [Lease & { of: 'lock' | 'library lock' | 'value' }, object];
  encrypt: [{ address: string; value: string; reader: string }, object];
  decrypt: [{ address: string }, { value: string }];
  sign: [
    SignRequest,
    { signature: string; isValid: boolean; sessionId: string; signers: readonly string[] },
  ];
  /** A request that the key's rules do not allow. */
  'forbidden-sign': [SignRequest, object];
  /** A read of a result's address after recovery, before the request is repeated. */
  'read-result': [SignRequest, { isValid: boolean }];
  'final-signature': [SignRequest & { signature: string; isAtAddress: boolean }];
  sessions: [{ sessions: readonly Session[] }];
  'create-key': [{ name: string; holders: readonly string[] }, { publicKey: string }];
  'final-keys': [{ publicKeys: readonly string[] }];
  publish: [{ message: string }, object];
  'channel-event': [{ subscription: number; event: string; message?: string; sender?: string }];
  leader: [object, { leader: string; term: number }];
  'past-leader': [{ leader: string; term: number }];
  'leader-program': [{ term: number }];
  'change-member': [{ change: string; member: string }, { epoch: number }];
  'new-host': [object];
  voters: [object, { voters: readonly string[] }];
  roster: [{ entries: readonly { epoch: number; hash: string; change: string; member: string }[] }];
  'add-user': [{ user: string }, object];
  'remove-user': [{ user: string }, object];
  'user-request': [{ user: string }, object];
  call: [{ call: string }, object];
  flood: [
    { calls: readonly string[]; count: number },
    {
      connections: { opened: number; peak: number };
      /** The number of failed calls with each error code. */
      failures: Readonly<Record<string, number>>;
      example?: string;
    },
  ];
  fault: [{ fault: string; hosts: readonly string[]; detail?: string; isSlowdown?: true }, object];
  shutdown: [object, { status: string }];
  crash: [{ status: string }];
  recovery: [{ goal: string }, { overdueMs: number }];
}

export type Kind = keyof Kinds;
export type Input<K extends Kind> = Kinds[K][0];
export type Output<K extends Kind> = Kinds[K][1];

/** `failed` means that the request had no effect. After `unknown`, it may take effect at any time. */
export type Outcome<T> =
  | { readonly result: 'ok'; readonly output: T }
  | {
      readonly result: 'failed' | 'unknown';
      readonly code: string;
      readonly error?: string;
      readonly details?: Readonly<Record<string, unknown>>;
    };

export type Operation<K extends Kind = Kind> = {
  readonly kind: K;
  readonly host: string;
  /** Milliseconds since the epoch, on the checker's monotonic clock. */
  readonly begin: number;
  readonly end: number;
  readonly input: Input<K>;
} & Outcome<Output<K>>;

export type Success<K extends Kind> = Operation<K> & { result: 'ok'; output: Output<K> };

export interface History {
  /** The hosts at the beginning. */
  readonly hosts: readonly string[];
  /** Whether hosts of two releases took part, so that only the older one's guarantees apply. */
  readonly isMixed: boolean;
  readonly operations: readonly Operation[];
}

/** The `host` of an operation for which the client library chose the hosts. */
export const LIBRARY = 'app';

export const all = <K extends Kind>(history: History, kind: K): Operation<K>[] =>
  history.operations.filter((op) => op.kind === kind) as Operation<K>[];

export const successes = <K extends Kind>(history: History, kind: K): Success<K>[] =>
  all(history, kind).filter((op) => op.result === 'ok') as Success<K>[];

export const majorityOf = (hosts: readonly unknown[]): number => Math.floor(hosts.length / 2) + 1;

export const now = (): number => performance.timeOrigin + performance.now();

export const ok = <T>(output: T): Outcome<T> => ({ result: 'ok', output });

export const mapOutput = <A, B>(outcome: Outcome<A>, map: (output: A) => B): Outcome<B> =>
  outcome.result === 'ok' ? ok(map(outcome.output)) : outcome;

/** `BUSY` has status 503, but the manual makes it a refusal of a write or a publish. */
export const busyAsRefusal = <T>(outcome: Outcome<T>): Outcome<T> =>
  outcome.result === 'unknown' && outcome.code === 'BUSY'
    ? { ...outcome, result: 'failed' }
    : outcome;

/** A request that did not succeed, as opposed to a bug in the checker. */
export class RequestError extends Error {}

/** @throws RequestError unless the request succeeded. */
export function must<T>(outcome: Outcome<T>): T {
  if (outcome.result === 'ok') return outcome.output;
  throw new RequestError(`${outcome.code}: ${outcome.error}`);
}

export class Recorder {
  readonly operations: Operation[] = [];

  async record<K extends Kind>(
    kind: K,
    host: string,
    input: Input<K>,
    perform: () => Promise<Outcome<Output<K>>>,
  ): Promise<Outcome<Output<K>>> {
    const begin = now();
    const outcome = await perform();
    this.operations.push({ kind, host, begin, end: now(), input, ...outcome });
    return outcome;
  }

  /** Records something that a client saw, such as an event of a stream. */
  observe<K extends Kind>(kind: K, host: string, input: Input<K>): void {
    const time = now();
    this.operations.push({ kind, host, begin: time, end: time, input, ...ok(undefined) });
  }
}
