/**
 * The ACME server (RFC 8555) of all managed CAs on this host. It stores nothing but certificates,
 * so a client can send each request to any host. docs/reference/acme.md describes its behavior.
 *
 * A request passes through `resources.ts` to `quorum.ts`, which forwards the client's signed request
 * to `holder.ts` on every holder. Only the holders' checks decide what is signed.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { Env } from '../../base/ports.ts';
import { TokenBuckets } from '../../base/token-buckets.ts';
import type { AuthorityRequest } from '../../mpc/policy/authority.ts';
import type { Authorities } from '../service/authorities.ts';
import type { Authority } from '../service/authority.ts';
import type { CaState } from '../state/ca-state.ts';
import { MINUTE_MS } from '../types.ts';
import { baseUrlOf, servesAcme } from './certificate.ts';
import { FairLimit } from './fair-limit.ts';
import { AcmeHolder, type HolderDeps, PROBES, REMEMBERED_ORDERS } from './holder.ts';
import { verifyRequest } from './jws.ts';
import { caAcme } from './messages.ts';
import { Nonces } from './nonces.ts';
import { type AcmeResponse, jsonResponse, Problem, problemResponse } from './problem.ts';
import { Quorum, type QuorumDeps } from './quorum.ts';
import { renewalInfo } from './renewal-info.ts';
import { resourceAt } from './resources.ts';
import { Validations } from './validations.ts';

/** This also keeps ACME from filling the queues of peer messages, which signing shares. */
const REQUESTS = { what: 'ACME requests', total: 128, perSender: 8, waitMs: 10_000 };
/** The sender is the forwarding host. */
const SIGNATURES = { what: 'ACME signatures', total: 2, perSender: 2, waitMs: 10_000 };
/** For all clients together, because one machine can have many addresses. */
const SIGNED_REQUEST_RATE = { burst: 4_096, everyMs: 10 };
const WARNING_RATE = { burst: 1, everyMs: MINUTE_MS };

export interface AcmeDeps
  extends Env,
    Omit<QuorumDeps, 'validations'>,
    Pick<HolderDeps, 'probes' | 'rememberedOrders'> {
  readonly authorities: Pick<Authorities, 'get' | 'list'>;
  /** Returns the key to which the access list gives a name. */
  readonly listedKey: (name: string) => KeyId | undefined;
}

export interface AcmeRequest {
  /** Identifies the client for concurrency limits. */
  readonly sender: string;
  /** The CA to which the host name of the request belongs. */
  readonly siteOwner?: KeyId | undefined;
  readonly method: string;
  /** It starts with `/acme/`. */
  readonly path: string;
  readonly contentType: string;
  readonly body: Uint8Array;
  readonly signal: AbortSignal;
}

function checkMethod({ method }: AcmeRequest, ...allowed: readonly string[]): void {
  if (allowed.includes(method)) return;
  const allow = allowed.join(', ');
  throw new Problem('malformed', `this URL supports only ${allow}`, {
    status: 405,
    headers: { allow },
  });
}

/** The resources that need no signature. Clients may also read them with POST-as-GET. */
function publicResource(state: CaState, path: string, method: string): AcmeResponse | undefined {
  const base = baseUrlOf(state.key);
  const [, certificateId] = /^renewal-info\/+(.*)$/.exec(path) ?? [];
  if (certificateId !== undefined) return renewalInfo(state, certificateId);
  if (path === 'new-nonce') return { status: method === 'HEAD' ? 200 : 204, headers: {} };
  if (path !== 'directory') return undefined;
  return jsonResponse({
    newNonce: `${base}/new-nonce`,
    newAccount: `${base}/new-account`,
    newOrder: `${base}/new-order`,
    revokeCert: `${base}/revoke-cert`,
    keyChange: `${base}/key-change`,
    renewalInfo: `${base}/renewal-info`,
    meta: { externalAccountRequired: false },
  });
}

export class AcmeServer {
  readonly #deps: AcmeDeps;
  readonly #nonces: Nonces;
  readonly #requests: FairLimit;
  readonly #buckets = new TokenBuckets(2);
  readonly #rolesIn: (authority: Authority) => { holder: AcmeHolder; quorum: Quorum };

  constructor(deps: AcmeDeps) {
    const { clock, direct, authorities } = deps;
    this.#deps = deps;
    this.#nonces = new Nonces(deps);
    this.#requests = new FairLimit(REQUESTS, clock);
    const probeLimit = new FairLimit(PROBES, clock);
    const validations = new Validations(clock);
    const failed: HolderDeps['failed'] = new BoundedMap(REMEMBERED_ORDERS / 4);
    const signLimits = new Map<PeerId, FairLimit>();
    this.#rolesIn = memoizeWeak((authority: Authority) => {
      const { creator } = authority.state.key;
      const signLimit = signLimits.getOrInsertComputed(
        creator,
        () => new FairLimit(SIGNATURES, clock),
      );
      const holder = new AcmeHolder(authority, { ...deps, failed, probeLimit, signLimit });
      return { holder, quorum: new Quorum(authority.state, holder, { ...deps, validations }) };
    });
    caAcme.handle(direct, async (from, request) =>
      this.#rolesIn(await authorities.get(request.keyId)).holder.respond(from, request),
    );
  }

  /** Implements `CaDeps.reviewOrder`. */
  async reviewOrder({ key, message }: AuthorityRequest, jws: Uint8Array): Promise<string> {
    return this.#rolesIn(await this.#deps.authorities.get(key.keyId)).holder.review(message, jws);
  }

  /** Never rejects: errors become problem documents. */
  async handle(request: AcmeRequest): Promise<AcmeResponse> {
    const { clock, log } = this.#deps;
    const response = await this.#route(request).catch((thrown: unknown) => {
      const problem = problemResponse(toBzzzError(thrown));
      if (problem.status >= 500 && this.#buckets.take('log', WARNING_RATE, clock.now()) === 0)
        log.warn({ error: errorText(thrown) }, 'failed to serve an ACME request');
      return problem;
    });
    return { ...response, headers: { ...response.headers, 'replay-nonce': this.#nonces.issue() } };
  }

  async #route(http: AcmeRequest): Promise<AcmeResponse> {
    const { clock, random } = this.#deps;
    const [, , reference = '', ...rest] = http.path.split('/');
    const path = rest.join('/');
    const authority = this.#find(reference, http.siteOwner);
    const { state } = authority;
    const base = baseUrlOf(state.key);
    const open = publicResource(state, path, http.method);
    if (open !== undefined) {
      checkMethod(http, 'GET', 'HEAD', 'POST');
      return open;
    }
    const resource = resourceAt(path);
    checkMethod(http, 'POST');
    if (!/^application\/jose\+json\s*(?:;|$)/i.test(http.contentType))
      throw new Problem('malformed', 'the content type must be application/jose+json', {
        status: 415,
      });
    const serve = async (release: () => void): Promise<AcmeResponse> => {
      const waitMs = this.#buckets.take('requests', SIGNED_REQUEST_RATE, clock.now());
      if (waitMs > 0)
        throw new Problem('rateLimited', 'this host receives too many ACME requests', { waitMs });
      const request = verifyRequest(http.body, base);
      if (request.path !== path || reference !== state.key.keyId)
        throw new Problem('unauthorized', 'the signed URL is not the URL of the request');
      if (!this.#nonces.redeem(request.nonce))
        throw new Problem('badNonce', 'the nonce is invalid, has expired or was already used');
      const { quorum } = this.#rolesIn(authority);
      return resource({ state, request, clock, random, quorum, sender: http.sender, release });
    };
    return this.#requests.run(http.sender, serve, http.signal);
  }

  /** Any member can create a key under any name, so all URLs in responses have the key id. */
  #find(nameOrId: string, siteOwner: KeyId | undefined): Authority {
    const reference = this.#deps.listedKey(nameOrId) ?? nameOrId;
    const all = this.#deps.authorities.list().filter(({ state }) => servesAcme(state.key));
    const field = /^[0-9a-f]{64}$/.test(reference) ? 'keyId' : 'name';
    const matches = all.filter(({ state }) => state.key[field] === reference);
    // A later CA of the same name must not break the directory URL of existing clients.
    const owner = matches.find(({ state }) => state.key.keyId === siteOwner);
    if (owner !== undefined) return owner;
    const [authority, rival] = matches;
    if (rival !== undefined) {
      const detail = 'several CAs have this name; use the key ID in the directory URL';
      throw new Problem('malformed', detail, { status: 409 });
    }
    if (authority !== undefined) return authority;
    const detail = 'no such CA: /acme/KEY/directory needs a managed CA with a URL and an acme rule';
    throw new Problem('malformed', detail, { status: 404 });
  }
}
