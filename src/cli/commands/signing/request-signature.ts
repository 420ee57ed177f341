/**
 * Sends a signing request to the daemon, and reports progress while it waits. All signing commands
 * use it.
 * @module
 */

import { NO_WAIT } from '../../../base/batches.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { PUBLIC_KEY_HEADER } from '../../../client/key-selection.ts';
import type { SignResponse } from '../../../mpc/api/responses.ts';
import type { OptionFields } from '../../../mpc/policy/request-options.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { readSecretText, shareFile } from '../../terminal/secret-input.ts';
import { retryAcrossRestarts, whileApproving } from './session-progress.ts';

/** The size limit for a share file, which is a key package in JSON. */
const SHARE_BYTES = 8_192;

/**
 * The client waits this much longer than the daemon's timeout. The daemon's error names the hosts
 * that did not sign, whereas a client-side timeout cannot.
 */
export const GRACE_MS = 10_000;

/** How long a person at a terminal waits for approval, unless `--timeout` is given. */
export const TERMINAL_APPROVAL_MS = 3_600_000;

/** The key and options of a signing request. */
export interface SignRequest extends OptionFields {
  readonly key: string;
  /**
   * The public key in hex, if the message was built from a host's view of the key. A lying host could
   * otherwise have a guarded key certify a public key of its own.
   */
  readonly publicKey?: string;
  /** The path of a file with this host's share, if the user keeps the share outside the daemon. */
  readonly share?: string | undefined;
  readonly fresh?: boolean | undefined;
  readonly meta?: string | undefined;
}

/**
 * Returns the timeouts for a signing request.
 * @throws BAD_USAGE if `--timeout` exceeds 24 hours.
 */
export function signTimeouts(context: Context): ReturnType<Context['sessionTimeouts']> {
  const times = context.sessionTimeouts();
  if (times.server === undefined || times.server <= LIMITS.signRequestMs) return times;
  throw new BzzzError('BAD_USAGE', `--timeout ${context.options.timeout} is too long`, {
    hint: 'use 24h or less, and repeat the request if it times out',
  });
}

const approvalWaitMs = ({ showsProgress }: Context): number =>
  showsProgress ? TERMINAL_APPROVAL_MS : LIMITS.sessionTtlMs;

/** Returns the timeout to use without `--timeout` if all of a key's requests may need approval. */
async function defaultWaitMs(
  context: Context,
  client: ControlClient,
  name: string,
): Promise<number | undefined> {
  if ((await context.login()) === undefined) return undefined;
  try {
    const { guard } = await client.viewOfKey(name);
    return guard?.approvals ? approvalWaitMs(context) : undefined;
  } catch (thrown) {
    // A user who may not see the key cannot find out whether the key requires approval.
    if (toBzzzError(thrown).code === 'UNAUTHORISED')
      return context.showsProgress ? TERMINAL_APPROVAL_MS : undefined;
    throw thrown;
  }
}

/**
 * Requests a signature of `octets`.
 * @param preimage if `octets` contains a hash, the data that was hashed. The signing hosts and
 * the approvers inspect it before they sign.
 */
export async function requestSignature(
  context: Context,
  client: ControlClient,
  { key, publicKey, share: file, fresh = false, meta, hash, path }: SignRequest,
  octets: Uint8Array,
  preimage?: Uint8Array,
): Promise<SignResponse> {
  const times = signTimeouts(context);
  const waitMs = times.server ?? (await defaultWaitMs(context, client, key));
  const keyHeader = publicKey === undefined ? {} : { [PUBLIC_KEY_HEADER]: publicKey };
  const query = { key, fresh: fresh ? 1 : undefined, meta, hash, path };
  const body =
    file === undefined && preimage === undefined
      ? undefined
      : {
          key,
          fresh,
          encoding: 'base64',
          message: octets.toBase64(),
          ...(preimage === undefined ? {} : { shown: preimage.toBase64() }),
          ...(file === undefined ? {} : { share: await readShare(client, file) }),
        };
  const send = (server: number | undefined): Promise<SignResponse> => {
    const headers = { ...keyHeader, ...(server === undefined && NO_WAIT) };
    const timeoutMs = server === undefined ? times.client : server + GRACE_MS;
    const call = body
      ? { body: { ...body, meta, hash, path, timeoutMs: server } }
      : { query: { ...query, timeoutMs: server }, octets };
    // Sending a large message to the holders takes time. The daemon's heartbeat extends the timeout.
    const heartbeat = octets.length > LIMITS.signMessageBytes && { onProgress() {} };
    return client.invoke('POST /v1/sign', { ...call, ...heartbeat, headers, timeoutMs });
  };
  // Only the host knows whether a rule asks for approval of this message, which needs a longer timeout.
  const request = retryAcrossRestarts(context, waitMs, send).catch((thrown: unknown) => {
    if (toBzzzError(thrown).details.needsApproval !== true) throw thrown;
    return retryAcrossRestarts(context, approvalWaitMs(context), send);
  });
  return whileApproving(context, client, { key, message: octets }, request);
}

/**
 * Reads a share file. The share is sent in the request body, because URLs must not contain secrets.
 */
async function readShare(client: ControlClient, file: string): Promise<string> {
  const share = await readSecretText(file, shareFile(SHARE_BYTES));
  // Any other host would refuse the share, but only after it had received it.
  if ((await client.invoke('GET /v1/status')).role === 'delegate') return share;
  throw new BzzzError('BAD_USAGE', '--share works only on a delegate', {
    why: `this host has another role, so ${file} was not sent to it`,
    hint: 'run the command on the delegate that exported the share',
  });
}
