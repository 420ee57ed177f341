/**
 * Signing clients for load tests. Each client uses its own daemon, and retries on another one if
 * that daemon is unreachable, dies or cannot serve the request.
 */
import { createHash, createPublicKey, verify } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Rng } from '../../sim/random.ts';
import type { TestNode } from '../cluster.ts';
import { opensslAccepts } from '../ed25519.ts';

export interface PublicKey {
  readonly suite: string;
  /** Hex-encoded, as the daemon reports it. */
  readonly publicKey: string;
}

export interface ClientsOptions extends PublicKey {
  readonly nodes: readonly TestNode[];
  readonly key: string;
  readonly signatures: number;
  readonly inFlight: number;
  /** A client's mean think time between requests. */
  readonly pauseMs: number;
  /** A request fails if it has no response within this time. */
  readonly deadlineMs: number;
  readonly rng: Rng;
}

/** A signature that was returned to a client. */
export interface Acknowledged {
  /** Hex-encoded. */
  readonly message: string;
  /** Hex-encoded. */
  readonly signature: string;
  readonly address: string;
  /** The node that responded. */
  readonly by: TestNode;
  readonly ms: number;
  readonly askedAgain: boolean;
  readonly cached: boolean;
}

/** A request that got no signature. */
export interface Failed {
  /** Unix time in ms. */
  readonly at: number;
  readonly text: string;
}

export interface Outcome {
  readonly answered: readonly Acknowledged[];
  /** Responses whose signature does not verify. */
  readonly wrong: readonly Acknowledged[];
  readonly failed: readonly Failed[];
  readonly ms: number;
}

interface SignResponse {
  readonly signature: string;
  readonly address: string;
  readonly cached: boolean;
}

/** The DER prefix of a compressed public key (RFC 5480), by ECDSA suite. */
const SPKI_PREFIXES: Readonly<Record<string, string>> = {
  'ecdsa-p256': '3039301306072a8648ce3d020106082a8648ce3d030107032200',
  'ecdsa-secp256k1': '3036301006072a8648ce3d020106052b8104000a032200',
};

/** Verifies an Ed25519 or ECDSA signature with OpenSSL. */
export function isValid(
  { suite, publicKey }: PublicKey,
  { message, signature }: Pick<Acknowledged, 'message' | 'signature'>,
): boolean {
  const bytes = (hex: string): Buffer => Buffer.from(hex, 'hex');
  const prefix = SPKI_PREFIXES[suite];
  if (prefix === undefined) {
    return opensslAccepts(bytes(publicKey), bytes(message), bytes(signature));
  }
  const key = createPublicKey({ key: bytes(prefix + publicKey), format: 'der', type: 'spki' });
  // On secp256k1, a recovery id follows r and s.
  const rs = bytes(signature).subarray(0, 64);
  return verify('sha256', bytes(message), { key, dsaEncoding: 'ieee-p1363' }, rs);
}

const REPORTED_TRIES = 9;

/**
 * Whether to retry on another daemon: this one is down, died before responding, or has just started
 * and sees too few holders.
 */
const shouldFailOver = (thrown: unknown): thrown is BzzzError =>
  thrown instanceof BzzzError &&
  (['DAEMON_UNREACHABLE', 'TIMEOUT', 'INSUFFICIENT_PARTIES'].includes(thrown.code) ||
    // A frozen daemon's listen backlog is full.
    (thrown.code === 'BUSY' && thrown.details.sent === false));

/** Requests all signatures, `inFlight` at a time. */
export async function signAll(options: ClientsOptions): Promise<Outcome> {
  const { signatures, inFlight, pauseMs, rng } = options;
  const run = rng.below(2 ** 31);
  const answered: Acknowledged[] = [];
  const wrong: Acknowledged[] = [];
  const failed: Failed[] = [];
  let next = 0;
  const client = async (id: number): Promise<void> => {
    await sleep(rng.exponential(pauseMs));
    while (next < signatures) {
      const message = createHash('sha256').update(`${run} ${next++}`).digest('hex');
      try {
        const got = await signOne(message, id, options);
        answered.push(got);
        if (!isValid(options, got)) wrong.push(got);
      } catch (thrown) {
        if (!(thrown instanceof BzzzError)) throw thrown;
        const text = `${message} of client ${id}: ${thrown.code}: ${thrown.message}`;
        failed.push({ at: Date.now(), text });
      }
      await sleep(rng.exponential(pauseMs));
    }
  };
  const began = performance.now();
  await Promise.all(Array.from({ length: inFlight }, (_, id) => client(id)));
  return { answered, wrong, failed, ms: performance.now() - began };
}

/** @throws the daemon's error, or TIMEOUT at the deadline. */
async function signOne(
  message: string,
  client: number,
  { nodes, key, deadlineMs }: ClientsOptions,
): Promise<Acknowledged> {
  const began = performance.now();
  const tries: string[] = [];
  for (let turn = 0; ; turn++) {
    const by = nodes[(client + turn) % nodes.length]!;
    const left = deadlineMs - (performance.now() - began);
    if (left <= 0) {
      const last = tries.slice(-REPORTED_TRIES).join(', ');
      throw new BzzzError('TIMEOUT', `nobody answered in ${deadlineMs} ms; last tries: ${last}`);
    }
    try {
      const { signature, address, cached } = await by.post<SignResponse>(
        '/v1/sign',
        { key, message },
        // A killed daemon closes the connection. A shorter timeout would cancel every session on a
        // slow machine, just before it completes.
        Math.ceil(left),
      );
      const ms = performance.now() - began;
      return { message, signature, address, by, ms, cached, askedAgain: turn > 0 };
    } catch (thrown) {
      if (!shouldFailOver(thrown)) throw thrown;
      tries.push(`${by.name} ${thrown.code}`);
    }
    // Every daemon has been tried. Give them time to restart.
    if ((turn + 1) % nodes.length === 0) await sleep(50);
  }
}
