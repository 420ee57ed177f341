/**
 * Turns a client's PSBT into one request for each of the key's inputs, and signs them together. They
 * share the user's signed request and its approvals (policy/psbt-request.ts).
 * @module
 */
import { millis } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { Spend } from '../../policy/psbt-request.ts';
import type { KeyInfo } from '../../types.ts';
import type { SignContext } from './context.ts';
import { type CheckedRequest, checkSignRequest } from './plan-signature.ts';
import { QUEUE_LIMITS } from './request-queue.ts';
import type { SignCall } from './sign-large.ts';

type Shared = 'key' | 'meta' | 'timeoutMs' | 'requestedBy' | 'operationId';

export interface PsbtCall extends Pick<SignCall, Shared | 'evidence' | 'collectApprovals'> {
  readonly psbt: Uint8Array;
}

/** The inputs of one PSBT that may wait or run at once, so that others find room in the key's queue. */
const CONCURRENT_INPUTS = QUEUE_LIMITS.waiting / 4;

/** Each input extends the default timeout by this much. */
const INPUT_MS = 100;

/** Lets the audit entry of the client's call describe the transaction. */
export const describeSpend = ({ hash, parsed }: Spend, { deps }: SignContext): void =>
  deps.emit('audit.requested', { messageHash: toHex(hash), what: parsed });

/**
 * Checks all inputs against the key's rules, so that none is signed if one is refused.
 * @throws NOT_SUPPORTED if too few holders can read a PSBT; the errors of `checkSignRequest`.
 */
export function checkInputs(
  { psbt, ...call }: PsbtCall,
  spend: Spend,
  key: KeyInfo,
  context: SignContext,
): readonly CheckedRequest[] {
  const { tags, direct } = context.deps;
  const outdated = direct.connected().filter((peer) => !tags.supports(peer, 'spending/1'));
  if (key.parties.filter(({ peerId }) => !outdated.includes(peerId)).length < key.threshold) {
    throw new BzzzError('NOT_SUPPORTED', `too few holders of key ${key.name} can read a PSBT`, {
      hint: 'upgrade the holders',
    });
  }
  const extraMs = call.timeoutMs === undefined ? spend.inputs.size * INPUT_MS : 0;
  return [...spend.inputs.values()].map(({ sighash, path, merkleRoot }) => {
    const request = { ...call, message: sighash, shown: psbt, fresh: true };
    const checked = checkSignRequest({ ...request, options: { path, merkleRoot } }, key, context);
    const [timeoutMs, until] = [checked.timeoutMs + extraMs, millis(checked.until + extraMs)];
    return { ...checked, timeoutMs, until };
  });
}

/** Returns the results in the order of the requests. The first failure cancels the others. */
export async function signInputs<T>(
  requests: readonly CheckedRequest[],
  signal: AbortSignal,
  sign: (request: CheckedRequest, signal: AbortSignal) => Promise<T>,
): Promise<readonly T[]> {
  const turns = new Semaphore(CONCURRENT_INPUTS, requests.length);
  const over = new AbortController();
  const either = AbortSignal.any([signal, over.signal]);
  try {
    return await Promise.all(requests.map((request) => turns.run(() => sign(request, either))));
  } finally {
    over.abort();
  }
}
