/**
 * ACME's errors (RFC 8555, section 6.7), and their conversion to problem documents (RFC 7807).
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { toAscii } from '../../base/escape.ts';
import type { CaRule } from '../types.ts';

const STATUS = {
  accountDoesNotExist: 400,
  badCSR: 400,
  badNonce: 400,
  badPublicKey: 400,
  badSignatureAlgorithm: 400,
  malformed: 400,
  orderNotReady: 403,
  rateLimited: 429,
  rejectedIdentifier: 400,
  serverInternal: 503,
  unauthorized: 403,
  unsupportedIdentifier: 400,
} as const;

const RETRY_MS = 5_000;

export interface AcmeResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

export const jsonResponse = (
  value: object,
  headers: AcmeResponse['headers'] = {},
  status = 200,
): AcmeResponse => ({
  status,
  headers: { 'content-type': 'application/json', ...headers },
  body: JSON.stringify(value),
});

interface ProblemOptions {
  /** The time until a retry can succeed, if it is known. */
  readonly waitMs?: number | undefined;
  readonly status?: number;
  readonly headers?: AcmeResponse['headers'];
  readonly algorithms?: readonly string[];
}

/** To signing and to peers, a problem is a refusal by the CA. */
export class Problem extends BzzzError {
  readonly type: keyof typeof STATUS;
  readonly options: ProblemOptions;

  constructor(type: keyof typeof STATUS, detail: string, options: ProblemOptions = {}) {
    // The rule `ca` blames the proposer. Honest hosts can differ in their validations and clocks.
    const rule: CaRule = type === 'unauthorized' ? 'ca' : 'ca-unvalidated';
    super('REFUSED_BY_POLICY', detail, { details: { rule } });
    this.type = type;
    this.options = options;
  }
}

/** The detail may quote a client or a peer, and ends up on a terminal. */
export const problemDocument = (type: string, detail: string): object => ({
  type: `urn:ietf:params:acme:error:${type}`,
  detail: toAscii(detail.slice(0, 2_048)),
});

export const isRateLimit = ({ code, details }: BzzzError): boolean =>
  code === 'BUSY' || details.rule === 'ca-quota' || details.rule === 'rate';

/** Clients are anonymous, so they do not see messages that can name local files. */
export const publicText = ({ code, message }: BzzzError): string =>
  code === 'INTERNAL' || code === 'DISK_FAILED' ? `the host failed with ${code}` : message;

export function toProblem(error: BzzzError): Problem {
  if (error instanceof Problem) return error;
  const { code, http } = error;
  const message = publicText(error);
  if (isRateLimit(error)) return new Problem('rateLimited', message);
  if (http >= 500)
    return new Problem('serverInternal', message, { status: code === 'INTERNAL' ? 500 : 503 });
  return new Problem(http === 403 ? 'unauthorized' : 'malformed', message, { status: http });
}

export function problemResponse(error: BzzzError): AcmeResponse {
  const { type, message, options } = toProblem(error);
  const { status = STATUS[type], headers, algorithms } = options;
  const { waitMs = error.details.waitMs } = options;
  const seconds = Math.ceil((typeof waitMs === 'number' ? waitMs : RETRY_MS) / 1_000);
  return {
    status,
    headers: {
      'content-type': 'application/problem+json',
      ...([429, 503].includes(status) && { 'retry-after': String(seconds) }),
      ...headers,
    },
    body: JSON.stringify({ ...problemDocument(type, message), status, algorithms }),
  };
}
