/**
 * The remote agent: an ssh-agent on a machine that has no daemon. It applies the same policy as the
 * daemon's agent, and requests signatures over the HTTP API.
 *
 * An API token is valid on one host, and the keys that it can use depend on its scopes and on
 * whether that host is a requester. The agent therefore asks every host for its keys and offers
 * their union. A signature is requested from the hosts that listed the key, one after another.
 * @module
 */

import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { toHex } from '../../client/hex.ts';
import { isTransient } from '../../client/retry-policy.ts';
import { newOperationId } from '../../client/signatures.ts';
import type { Connector } from '../../client/types.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import type { FrameHandler } from './connection.ts';
import { isUsable, type OfferedKey, orderKeys } from './offered-keys.ts';
import { type ClientState, decide } from './policy.ts';
import { decodeRequest, FAILURE } from './protocol.ts';
import { type Backend, respond, type SignDecision } from './respond.ts';

/**
 * Once one host has listed its keys, the others get this much longer. After that their previous
 * lists are used, so that a host that is switched off does not delay every login.
 */
const STRAGGLER_MS = 250;

export interface RemoteHost {
  /** The host's address, for messages. */
  readonly name: string;
  /** A client for this host alone. */
  readonly connector: Pick<Connector, 'call' | 'sign'>;
}

export interface RemoteDeps {
  readonly clock: Clock;
  /** Reports a refused request, or that a host has failed or recovered. */
  readonly report: (text: string) => void;
}

interface HostState extends RemoteHost {
  /** The keys that the host can sign with for this agent. Empty while the host is failing. */
  keys: readonly KeyView[];
  /** The error of the latest listing, if it failed. */
  error: BzzzError | undefined;
  /** The listing in progress. Concurrent requests share it. */
  listing: Promise<void> | undefined;
}

const withHint = (error: BzzzError): string => `${errorText(error)}; ${error.hint}`;

export class RemoteAgent {
  #hosts: readonly HostState[] = [];
  readonly #deps: RemoteDeps;

  constructor(hosts: readonly RemoteHost[], deps: RemoteDeps) {
    this.#deps = deps;
    this.setHosts(hosts);
  }

  /** Follows a change of the cluster's hosts. */
  setHosts(hosts: readonly RemoteHost[]): void {
    const known = new Map(this.#hosts.map((host) => [host.connector, host]));
    this.#hosts = hosts.map(
      (one) =>
        known.get(one.connector) ?? { ...one, keys: [], error: undefined, listing: undefined },
    );
  }

  /**
   * Asks all hosts for their keys. Unreachable hosts are no error, because a laptop may be offline.
   * @returns the keys to offer.
   * @throws NO_TOKEN or UNAUTHORISED if every host rejects its token.
   */
  async start(): Promise<readonly OfferedKey[]> {
    await Promise.all(this.#hosts.map((host) => this.#refresh(host)));
    const errors = this.#hosts.map(({ error }) => error);
    if (errors.every((one) => one?.code === 'NO_TOKEN' || one?.code === 'UNAUTHORISED')) {
      throw errors[0];
    }
    return this.#offered(undefined);
  }

  /** Creates the handler for one connection. */
  createHandler(): FrameHandler {
    const { report } = this.#deps;
    const client: ClientState = { hasListed: false, server: undefined };
    const backend: Backend = {
      sign: (decision, signal) => this.#sign(decision, signal),
      onRefusal: (reason, attempt, error) => {
        const what = attempt?.key === undefined ? 'a request' : `to sign with ${attempt.key.name}`;
        report(`refused ${what}: ${error === undefined ? reason : withHint(error)}`);
      },
    };
    return async (frame, signal) => {
      try {
        const request = decodeRequest(frame);
        if (request.type === 'bind') client.server = request.server;
        if (request.type === 'list' || request.type === 'sign') await this.#refreshAll();
        const decision = decide(request, client.server !== undefined, this.#offered(client.server));
        return await respond(request, decision, client, backend, signal);
      } catch (thrown) {
        report(`failed to handle a request: ${withHint(toBzzzError(thrown))}`);
        return FAILURE;
      }
    };
  }

  #offered(server: string | undefined): readonly OfferedKey[] {
    const byId = new Map(this.#hosts.flatMap(({ keys }) => keys.map((key) => [key.keyId, key])));
    return orderKeys([...byId.values()], server);
  }

  /** Resolves when all hosts have responded or failed, or `STRAGGLER_MS` after the first list. */
  async #refreshAll(): Promise<void> {
    const timers: (() => void)[] = [];
    await new Promise<void>((done) => {
      const listings = this.#hosts.map(async (host) => {
        await this.#refresh(host);
        if (host.error === undefined) timers.push(this.#deps.clock.after(STRAGGLER_MS, done));
      });
      void Promise.all(listings).then(() => done());
    });
    for (const cancel of timers) cancel();
  }

  /** Never rejects. */
  #refresh(host: HostState): Promise<void> {
    const { report } = this.#deps;
    const list = async (): Promise<void> => {
      try {
        // A key that is stopped on one host still works on the others.
        host.keys = (await signableKeys(host)).filter(isUsable);
        if (host.error !== undefined) report(`${host.name} is available again`);
        host.error = undefined;
      } catch (thrown) {
        const error = toBzzzError(thrown);
        const isNew = error.code !== host.error?.code && error.code !== 'INTERRUPTED';
        if (isNew) report(`cannot use ${host.name}: ${errorText(error)}`);
        host.keys = [];
        host.error = error;
      }
      host.listing = undefined;
    };
    host.listing ??= list();
    return host.listing;
  }

  /**
   * A holder waits for a running session of an identical request before it starts its own. Approvals
   * apply to one requesting host, so operators are asked again if the first session fails.
   */
  async #sign({ key, message, timeoutMs }: SignDecision, signal: AbortSignal): Promise<string> {
    const { clock } = this.#deps;
    const end = clock.now() + timeoutMs;
    // Hosts that have not responded to the latest listing go last.
    const hosts = this.#hosts
      .filter(({ keys }) => keys.some(({ keyId }) => keyId === key.keyId))
      .sort((a, b) => Number(a.listing !== undefined) - Number(b.listing !== undefined));
    let error = new BzzzError('DAEMON_UNREACHABLE', `no host can sign with key ${key.name}`, {
      hint: 'check the network connection, then try again',
    });
    const operationId = newOperationId();
    for (const { connector } of hosts) {
      const leftMs = Math.floor(end - clock.now());
      if (leftMs <= 0) break;
      try {
        const options = { publicKey: toHex(key.publicKey), timeoutMs: leftMs, signal, operationId };
        return (await connector.sign(key.keyId, message, options)).signature;
      } catch (thrown) {
        error = toBzzzError(thrown);
        if (!isTransient(error)) break;
      }
    }
    throw error;
  }
}

/** Lists the keys for which the host is a requester, and that its token may sign with. */
async function signableKeys({ connector }: RemoteHost): Promise<readonly KeyView[]> {
  try {
    return (await connector.call('GET /v1/keys', { query: { signable: '1' } })) as KeyView[];
  } catch (thrown) {
    if (toBzzzError(thrown).code !== 'BAD_REQUEST') throw thrown;
    // An older host does not know the parameter, and reveals the token's scopes only when it signs.
    const { peerId } = await connector.call('GET /v1/status');
    const keys = (await connector.call('GET /v1/keys')) as KeyView[];
    return keys.filter(({ requesters }) => requesters.some((peer) => peer === peerId));
  }
}
