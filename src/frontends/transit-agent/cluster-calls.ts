/**
 * The transit agent's calls, as requests to the native API. The client library logs in, signs the
 * requests for guarded keys, and fails over. With a login, it also confirms public keys with a second
 * host, and encrypts in this process.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import type { CallOptions, Connector, Routes } from '../../client/types.ts';
import type { CallName, Results } from '../transit/backend.ts';

interface Input {
  /** The key in the request's path. */
  readonly key: string;
  readonly predecessors: readonly string[];
  readonly body: object;
  /** On the monotonic clock. */
  readonly receivedAt: number;
  readonly signal: AbortSignal;
  readonly isAuthenticated: boolean;
}

export type ClusterCalls = {
  readonly [Name in CallName]: (input: Input) => Promise<Results[Name]>;
};

interface Options {
  /** The time for one request, including failovers and approvals. */
  readonly timeoutMs?: number | undefined;
  readonly version: string;
}

/** Vault's clients give up after 60 seconds. */
const TIMEOUT_MS = 55_000;
/** For calls that ask no holders. The client divides this time among the hosts. */
const QUICK_MS = 15_000;
/** The host times out first, because its error says more. */
const SLACK_MS = 2_000;
/** Health checks need no token, so they share one probe of the cluster in this time. */
const PROBE_EVERY_MS = 1_000;

export function clusterCalls(
  { timeoutMs = TIMEOUT_MS, version }: Options,
  { connector, clock }: { readonly connector: Pick<Connector, 'call'>; readonly clock: Clock },
): ClusterCalls {
  const createdMs = clock.wallMs();
  const leftMs = ({ receivedAt }: Input): number =>
    Math.max(1, Math.floor(receivedAt + timeoutMs - clock.now()));
  const within = (input: Input, limitMs = timeoutMs): CallOptions => ({
    signal: input.signal,
    timeoutMs: Math.min(limitMs, leftMs(input)) + SLACK_MS,
  });
  const onKey = (input: Input) => ({ ...within(input, QUICK_MS), path: { name: input.key } });
  const timed = (input: Input): object => ({ ...input.body, timeoutMs: leftMs(input) });

  const encrypt: ClusterCalls['encrypt'] = (input) =>
    connector.call('POST /v1/keys/{name}/encrypt', {
      ...onKey(input),
      body: input.body as Routes['POST /v1/keys/{name}/encrypt']['body'],
    });

  /** Tries the listed keys in turn. No holder is asked about a key that the ciphertext is not for. */
  const decrypt: ClusterCalls['decrypt'] = async (input) => {
    const body = { ...timed(input), key: input.key } as Routes['POST /v1/decrypt']['body'];
    try {
      return await connector.call('POST /v1/decrypt', { ...within(input), body });
    } catch (thrown) {
      const [key, ...predecessors] = input.predecessors;
      const { code } = toBzzzError(thrown);
      if (key === undefined || (code !== 'NOT_DECRYPTABLE' && code !== 'NOT_FOUND')) throw thrown;
      return decrypt({ ...input, key, predecessors });
    }
  };

  let probe: Promise<boolean> | undefined;
  function isServed(): Promise<boolean> {
    probe ??= connector
      .call('GET /v1/whoami', { timeoutMs: Math.min(timeoutMs, QUICK_MS) })
      .then(
        () => true,
        () => false,
      )
      .finally(() =>
        clock.after(PROBE_EVERY_MS, () => {
          probe = undefined;
        }),
      );
    return probe;
  }

  return {
    encrypt,
    decrypt,
    async rewrap(input) {
      const {
        key: _key,
        ciphertext: _,
        ...binding
      } = input.body as Routes['POST /v1/decrypt']['body'];
      const encryptAgain = (plaintext: string) =>
        encrypt({ ...input, body: { ...binding, plaintext } });
      // If the new key is unusable, fail before any holder is asked.
      await encryptAgain('');
      return { encrypted: await encryptAgain((await decrypt(input)).plaintext) };
    },
    sign: (input) =>
      connector.call('POST /v1/sign', {
        ...within(input),
        body: timed(input) as Routes['POST /v1/sign']['body'],
      }),
    verify: (input) =>
      connector.call('POST /v1/keys/{name}/verify', {
        ...onKey(input),
        body: input.body as Routes['POST /v1/keys/{name}/verify']['body'],
      }),
    readKey: (input) => connector.call('GET /v1/keys/{name}', onKey(input)),
    lookUpToken: async () => ({ id: '', name: 'bzzz-agent', policies: [], createdMs }),
    getState: async ({ isAuthenticated }) => ({
      initialized: true,
      sealed: !(await isServed()),
      version: isAuthenticated ? version : '',
    }),
  };
}
