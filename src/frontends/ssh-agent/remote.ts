/**
 * The remote agent: an ssh-agent on a machine that has no daemon. It applies the same policy as the
 * daemon's agent, and requests signatures over the HTTP API.
 *
 * An API token is valid on one host, and the keys that it can use depend on its scopes and on
 * whether that host is a requester. The agent therefore asks every host for its keys and offers
 * their union. A signature is requested from the hosts that listed the key. Users copy the offered
 * keys into `authorized_keys`, so a login offers only those that two hosts know.
 * @module
 */

import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { identityOf, namedKeys } from '../../client/confirmed-key.ts';
import type { Host } from '../../client/host.ts';
import type { HostClient } from '../../client/host-client.ts';
import { checkListedNames, checkListedOrigins } from '../../client/known-names.ts';
import type { ClusterClient } from '../../client/node/cluster-client.ts';
import { mayTrustOne } from '../../client/quorum-read.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import type { FrameHandler } from './connection.ts';
import { isUsable, type OfferedKey, orderKeys } from './offered-keys.ts';
import { type ClientState, decide } from './policy.ts';
import { decodeRequest, FAILURE } from './protocol.ts';
import { type Backend, respond, type SignDecision } from './respond.ts';

/**
 * Once one host has listed its keys, the others get this much longer. After that their previous
 * lists are used, and nobody waits for them until they are that quick again. A host that is slow or
 * switched off therefore does not delay every login.
 */
const STRAGGLER_MS = 250;
/** Each remembered name is a file that `bzzz key ls` reads. By default, sshd accepts six attempts. */
const REMEMBERED_NAMES = 64;

export interface RemoteDeps {
  readonly clock: Clock;
  /** Reports a refused request, or that a host has failed or recovered. */
  readonly report: (text: string) => void;
}

interface HostState {
  readonly host: Host;
  readonly client: HostClient;
  /** Undefined if the user trusts the hosts. */
  isWitness: boolean | undefined;
  /** The facts of all keys that a witness last listed. A key may have only one requester. */
  known: ReadonlySet<string> | undefined;
  /** The IDs of the keys that their names refer to, in that listing. */
  named?: ReadonlySet<string> | undefined;
  /** The keys that the host can sign with for this agent. Empty while the host is failing. */
  keys: readonly KeyView[];
  /** The error of the latest listing, if it failed. */
  error: BzzzError | undefined;
  /** Whether the host has kept a request waiting, and has not been quick since. */
  isSlow?: boolean;
  /** The listing in progress. Concurrent requests share it. */
  listing: Promise<void> | undefined;
}

/** The fields that decide whether a key is offered, and as what. */
const factsOf = (key: KeyView): string =>
  JSON.stringify([identityOf(key), key.allow, key.purpose, key.duplicate?.proven === false]);

const withHint = (error: BzzzError): string => `${errorText(error)}; ${error.hint}`;

export class RemoteAgent {
  #hosts: readonly HostState[] = [];
  #hasWarned = false;
  /** The IDs of the offered keys whose origin has been checked, and whether it is verified. */
  readonly #origins = new Map<string, boolean>();
  readonly #cluster: ClusterClient;
  readonly #deps: RemoteDeps;

  constructor(cluster: ClusterClient, deps: RemoteDeps) {
    this.#cluster = cluster;
    this.#deps = deps;
  }

  /**
   * Asks all hosts for their keys. Unreachable hosts are no error, because a laptop may be offline.
   * @returns the keys to offer.
   * @throws NO_TOKEN or UNAUTHORISED if every host rejects its token.
   */
  async start(): Promise<readonly OfferedKey[]> {
    await this.#followHosts();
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
        const decision = decide(
          request,
          client.server !== undefined,
          await this.#offered(client.server),
        );
        return await respond(request, decision, client, backend, signal);
      } catch (thrown) {
        report(`failed to handle a request: ${withHint(toBzzzError(thrown))}`);
        return FAILURE;
      }
    };
  }

  #keysOf({ keys, isWitness }: HostState): readonly KeyView[] {
    if (isWitness === undefined || keys.length === 0) return keys;
    const lists = this.#hosts.flatMap(({ known, isWitness: counts }) =>
      counts && known ? [known] : [],
    );
    const needed = lists.length === 1 && mayTrustOne(this.#cluster.login) ? 1 : 2;
    if (lists.length < 2 && !this.#hasWarned) {
      this.#hasWarned = true;
      const effect = needed === 1 ? 'they are unconfirmed' : 'none are offered';
      this.#deps.report(
        `warning: fewer than two hosts of your link have listed the keys, so ${effect}`,
      );
    }
    return keys
      .filter((key) => lists.filter((list) => list.has(factsOf(key))).length >= needed)
      .map((key) => ({ ...key, shadowed: this.#namings(key) < needed || undefined }));
  }

  /** Counts the witnesses on which a key's name refers to it. */
  #namings({ keyId }: Pick<KeyView, 'keyId'>): number {
    return this.#hosts.filter(({ isWitness, named }) => isWitness && named?.has(keyId)).length;
  }

  async #offered(server: string | undefined): Promise<readonly OfferedKey[]> {
    const keys = this.#hosts.flatMap((host) => this.#keysOf(host));
    const views = new Map<string, KeyView>(keys.map((key) => [key.keyId, key]));
    const offered = orderKeys([...views.values()], server);
    const listed = offered.flatMap(({ keyId }) => views.get(keyId) ?? []);
    const client: HostClient = {
      ...this.#cluster.hostClient(new AbortController().signal),
      warn: (text) => this.#deps.report(`warning: ${text}`),
    };
    const unchecked = listed.filter(({ keyId }) => !this.#origins.has(keyId));
    const doubtful = await checkListedOrigins(client, unchecked);
    for (const { keyId } of unchecked) this.#origins.set(keyId, !doubtful.has(keyId));
    const named = listed.filter((key) => this.#namings(key) >= 2);
    const isVerified = ({ keyId }: KeyView): boolean => this.#origins.get(keyId) === true;
    await checkListedNames(client, named.filter(isVerified), REMEMBERED_NAMES);
    await checkListedNames(client, named);
    return offered;
  }

  async #followHosts(): Promise<void> {
    const hosts = await this.#cluster.hosts();
    const states = new Map(this.#hosts.map((state) => [state.host, state]));
    const empty = { known: undefined, keys: [], error: undefined, listing: undefined };
    this.#hosts = hosts.map((one) => Object.assign(states.get(one.host) ?? { ...empty }, one));
  }

  /** Resolves when all hosts have responded or failed, or `STRAGGLER_MS` after the first list. */
  async #refreshAll(): Promise<void> {
    await this.#followHosts();
    const timers: (() => void)[] = [];
    let isWaiting = true;
    await new Promise<void>((done) => {
      const giveUp = (): void => {
        for (const host of this.#hosts) host.isSlow ||= host.listing !== undefined;
        done();
      };
      const listings = this.#hosts.map(async (host) => {
        await this.#refresh(host);
        if (host.error === undefined && isWaiting)
          timers.push(this.#deps.clock.after(STRAGGLER_MS, giveUp));
      });
      const awaited = listings.filter((_, i) => !this.#hosts[i]?.isSlow);
      void Promise.all(awaited.length >= Math.min(2, listings.length) ? awaited : listings).then(
        () => done(),
      );
    });
    isWaiting = false;
    for (const cancel of timers) cancel();
  }

  /** Never rejects. */
  #refresh(host: HostState): Promise<void> {
    const { report, clock } = this.#deps;
    const list = async (): Promise<void> => {
      const since = clock.now();
      try {
        // A key that is stopped on one host still works on the others.
        const [keys, all] = await Promise.all([
          signableKeys(host.client),
          host.isWitness ? host.client.unchecked('GET /v1/keys') : undefined,
        ]);
        // A malformed list must fail here, and not when it is merged with the other hosts' lists.
        for (const key of keys) orderKeys([key]);
        host.known = all && new Set(all.map(factsOf));
        host.named = all && namedKeys(all);
        host.keys = keys.filter(isUsable);
        if (host.error !== undefined) report(`${host.client.name} is available again`);
        host.error = undefined;
      } catch (thrown) {
        const error = toBzzzError(thrown);
        const isNew = error.code !== host.error?.code && error.code !== 'INTERRUPTED';
        if (isNew) report(`cannot use ${host.client.name}: ${errorText(error)}`);
        host.keys = [];
        host.error = error;
      }
      if (clock.now() - since < STRAGGLER_MS) host.isSlow = false;
      host.listing = undefined;
    };
    host.listing ??= list();
    return host.listing;
  }

  /**
   * A holder waits for a running session of an identical request before it starts its own. Approvals
   * apply to one requesting host, so approvers are asked again if the first session fails.
   */
  async #sign({ key, message, timeoutMs }: SignDecision, signal: AbortSignal): Promise<string> {
    const hosts = this.#hosts.filter((host) =>
      this.#keysOf(host).some(({ keyId }) => keyId === key.keyId),
    );
    const { signature } = await this.#cluster.signWithKey(key.keyId, message, {
      publicKey: key.publicKey.toHex(),
      timeoutMs,
      signal,
      isEligible: (host) => hosts.some((one) => one.host === host),
      // Prefer a host that has responded to the latest listing.
      preferred: hosts.find(({ listing }) => listing === undefined)?.host.id,
    });
    return signature;
  }
}

/** Lists the keys for which the host is a requester, and that its token may sign with. */
const signableKeys = (host: HostClient): Promise<readonly KeyView[]> =>
  host.unchecked('GET /v1/keys', { query: { signable: '1' } }) as Promise<KeyView[]>;
