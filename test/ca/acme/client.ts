/** A minimal ACME client over any transport. It can also sign invalid requests. */
import { createHash, createPublicKey, type KeyObject, randomBytes, sign } from 'node:crypto';
import { testCsr, testKey } from '../support.ts';

export interface HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly contentType: string;
  readonly body: Uint8Array;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body?: string;
}

export type Transport = (request: HttpRequest) => Promise<HttpResponse>;

/** The fields of all ACME objects. Each response has only some. */
interface AcmeObject {
  readonly status: string;
  readonly type: string;
  readonly detail: string;
  readonly url: string;
  readonly token: string;
  readonly finalize: string;
  readonly certificate: string;
  readonly newNonce: string;
  readonly renewalInfo: string;
  readonly replaces?: string;
  readonly suggestedWindow: { readonly start: string; readonly end: string };
  readonly authorizations: readonly [string, ...string[]];
  readonly identifier: { readonly value: string };
  readonly challenges: readonly AcmeObject[];
  readonly error: AcmeObject;
}

export interface Reply extends HttpResponse {
  readonly json: AcmeObject;
  /** Such as `200 valid` or `400 badNonce`. */
  readonly outcome: string;
}

export const base64url = (data: Uint8Array | string) => Buffer.from(data).toString('base64url');
export const digest = (text: string) => createHash('sha256').update(text).digest('base64url');
export const csrPayload = (...csr: Parameters<typeof testCsr>) => ({
  csr: base64url(testCsr(...csr)),
});
export const orderPayload = (names: readonly string[]) => ({
  identifiers: names.map((value) => ({ type: 'dns', value })),
});

/** A nonce that appears to come from another host. */
export const foreignNonce = (wallMs: number) =>
  wallMs.toString(16).padStart(12, '0') + randomBytes(22).toString('hex');

export class AcmeClient {
  transport: Transport;
  base = '';
  kid = '';
  readonly jwk: object;
  readonly thumbprint: string;
  readonly #key: KeyObject;
  readonly #alg: string;
  readonly #now: () => number;
  #nonce: unknown;

  constructor(
    transport: Transport,
    { key = testKey().privateKey, alg = 'ES256', now = Date.now } = {},
  ) {
    this.transport = transport;
    this.#key = key;
    this.#alg = alg;
    this.#now = now;
    this.jwk = createPublicKey(key).export({ format: 'jwk' });
    this.thumbprint = digest(JSON.stringify(this.jwk, Object.keys(this.jwk).sort()));
  }

  async send(request: Pick<HttpRequest, 'url'> & Partial<HttpRequest>): Promise<Reply> {
    const defaults = { method: 'POST', contentType: 'application/jose+json', body: Buffer.of() };
    const response = await this.transport({ ...defaults, ...request });
    const { status, headers, body } = response;
    this.#nonce = headers['replay-nonce'];
    const json = body && /json/.test(String(headers['content-type'])) ? JSON.parse(body) : {};
    const word = status < 400 ? json.status : json.type?.replace('urn:ietf:params:acme:error:', '');
    return { ...response, json, outcome: `${status} ${word ?? ''}`.trim() };
  }

  header(url: string): object {
    const nonce = this.#nonce ?? foreignNonce(this.#now());
    this.#nonce = undefined;
    const identity = url.endsWith('/new-account') ? { jwk: this.jwk } : { kid: this.kid };
    return { alg: this.#alg, url, nonce, ...identity };
  }

  /** Without a payload, the request is a POST-as-GET. */
  sign(header: unknown, payload?: unknown) {
    const parts = [header, payload].map((part) => base64url(JSON.stringify(part) ?? ''));
    const hash = this.#alg === 'EdDSA' ? null : `sha${this.#alg.slice(2)}`;
    const key = { key: this.#key, dsaEncoding: 'ieee-p1363' } as const;
    const signature = base64url(sign(hash, Buffer.from(parts.join('.')), key));
    return { protected: parts[0], payload: parts[1], signature };
  }

  jws(url: string, payload?: unknown, header: object = {}): Uint8Array {
    return Buffer.from(JSON.stringify(this.sign({ ...this.header(url), ...header }, payload)));
  }

  post(url: string, payload?: unknown, header?: object): Promise<Reply> {
    return this.send({ url, body: this.jws(url, payload, header) });
  }

  async register(directory: string): Promise<this> {
    const { json } = succeeded(await this.send({ url: directory, method: 'GET' }));
    this.base = json.newNonce.replace('/new-nonce', '');
    this.kid = String(succeeded(await this.post(`${this.base}/new-account`, {})).headers.location);
    return this;
  }

  async order(...names: string[]): Promise<AcmeObject> {
    const reply = succeeded(await this.post(`${this.base}/new-order`, orderPayload(names)));
    return { ...reply.json, url: String(reply.headers.location) };
  }

  async challenge(authorization: string, type: string) {
    const { json } = succeeded(await this.post(authorization));
    const { url, token } = json.challenges.find((one) => one.type === type)!;
    return { url, name: json.identifier.value, keyAuthorization: `${token}.${this.thumbprint}` };
  }
}

export function succeeded(reply: Reply): Reply {
  if (reply.status >= 400) throw new Error(`${reply.outcome}: ${reply.json.detail}`);
  return reply;
}
