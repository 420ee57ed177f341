/**
 * Asks the daemon for a signature, and shows meanwhile what it waits for.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { SignDocument } from '../../../mpc/api/documents.ts';
import { toBase64 } from '../../../mpc/formats/files/armour.ts';
import { readPrivateFile } from '../../../storage/datadir.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { whileApproving, whileDaemonReturns } from './sign-waiting.ts';

/** Largest file with a share, which is a key package in JSON. */
const SHARE_BYTES = 8_192;

/**
 * How much later than asked for a busy daemon may answer, in ms. Its error says who did not sign;
 * that of a client that gave up does not.
 */
const LATE_MS = 10_000;

/** Between hosts, on a slow line or a busy host. */
const SLOW_BYTES_PER_MS = 500;

/** Time for bringing a message above 1 MiB to the holders, ms. */
const transferMs = ({ length }: Uint8Array): number =>
  length > LIMITS.signMessageBytes ? Math.ceil(length / SLOW_BYTES_PER_MS) : 0;

/** With which key to sign, and how. */
export interface Signer {
  readonly key: string;
  /** A file with a delegated share. */
  readonly share?: string | undefined;
  readonly fresh?: boolean | undefined;
  readonly meta?: string | undefined;
}

/** Time limits of a request for a signature. @throws BAD_USAGE over a day. */
export function signTimes(context: Context): ReturnType<Context['sessionTimes']> {
  const times = context.sessionTimes();
  if (times.server === undefined || times.server <= LIMITS.signRequestMs) return times;
  throw new BzzzError('BAD_USAGE', `--timeout ${context.options.timeout} is too long`, {
    hint: 'a request waits for 24h at most; ask again then: what operators answered is kept',
  });
}

/**
 * Gets a signature of `octets`.
 * @param shown what `octets` has the hash of, for holders and operators to read.
 */
export async function askToSign(
  context: Context,
  client: ControlClient,
  { key, share: file, fresh = false, meta }: Signer,
  octets: Uint8Array,
  shown?: Uint8Array,
): Promise<SignDocument> {
  const times = signTimes(context);
  const query = { key, fresh: fresh ? 1 : undefined, meta };
  const body =
    file === undefined && shown === undefined
      ? undefined
      : {
          key,
          fresh,
          encoding: 'base64',
          message: toBase64(octets),
          ...(shown === undefined ? {} : { shown: toBase64(shown) }),
          ...(file === undefined ? {} : { share: await shareIn(file) }),
        };
  const request = whileDaemonReturns(context, times.server, (server) => {
    const timeoutMs = transferMs(octets) + (server === undefined ? times.client : server + LATE_MS);
    const call = body
      ? { json: { ...body, meta, timeoutMs: server } }
      : { query: { ...query, timeoutMs: server }, octets };
    return client.call<SignDocument>('POST', '/v1/sign', { ...call, timeoutMs });
  });
  return whileApproving(context, client, octets, request);
}

/** It travels in the body of the request, because URLs must not contain secrets. */
async function shareIn(file: string): Promise<string> {
  const secret = await readPrivateFile(file, SHARE_BYTES);
  if (secret === undefined) {
    throw new BzzzError('NOT_FOUND', `there is no file ${file}`, { hint: 'check the path' });
  }
  const share = new TextDecoder().decode(secret);
  secret.fill(0);
  return share;
}
