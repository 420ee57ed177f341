/**
 * What a request for a signature needs beside others if its message has more than 1 MiB.
 * @module
 */
import { millis } from '../../../base/brands.ts';
import type { SignRequest } from '../../api/requests.ts';
import { checkLarge, checkRequester } from '../../policy/policy.ts';
import type { KeyInfo } from '../../types.ts';
import type { SignContext } from './context.ts';
import { PayloadDistribution } from './payload-distribution.ts';
import type { CheckedRequest } from './plan-signature.ts';

/** A request for a signature. A message above 1 MiB comes in parts. */
export interface SignCall extends Omit<SignRequest, 'message'> {
  readonly message: SignRequest['message'] | AsyncIterable<Uint8Array>;
}

/**
 * Takes the message of a request, and keeps it here until the work is done.
 * @throws REFUSED_BY_POLICY before anything is read, for a requester or a size that the key does
 * not allow; what the message and `LargeMessages.receive` throw.
 */
export async function withMessage<T>(
  request: SignCall,
  key: KeyInfo,
  { large, self }: SignContext,
  work: (request: SignRequest) => Promise<T>,
): Promise<T> {
  const { message } = request;
  if (!(Symbol.asyncIterator in message)) return work({ ...request, message });
  checkRequester(key, self);
  checkLarge(key);
  const received = await large.receive(message, key);
  const leave = large.use(received);
  try {
    return await work({ ...request, message: received });
  } finally {
    leave(true);
  }
}

/**
 * Signs; a message above 1 MiB at the holders that have it, while it is brought to them.
 * @param work gets the request, whose time begins anew.
 * @throws what `HandOut.start` and the work throw.
 */
export async function withDistribution<T>(
  request: CheckedRequest,
  signal: AbortSignal,
  context: SignContext,
  work: (request: CheckedRequest) => Promise<T>,
): Promise<T> {
  const { key, message, fresh, timeoutMs } = request;
  const { results, large, deps } = context;
  if (message instanceof Uint8Array) return work(request);
  if (!fresh && (await results.find(request, 'anywhere')) !== undefined) return work(request);
  const distribution = new PayloadDistribution(key, large.listFor(message, key), context);
  const over = new AbortController();
  try {
    await distribution.start(AbortSignal.any([signal, over.signal]));
    return await work({ ...request, distribution, until: millis(deps.clock.now() + timeoutMs) });
  } finally {
    over.abort();
  }
}
