/**
 * Resumes a download whose host has failed. The next host sends the content from its start, and
 * the part that was already delivered is compared by its hash, so two versions are never spliced.
 *
 * The hash is keyed. Its key and its tags never leave this process, so hosts cannot construct a
 * collision.
 * @module
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { toBzzzError } from '../../base/errors.ts';
import { KEY_BYTES, universalHash } from '../../base/universal-hash.ts';
import { isUnanswered } from './reconnect.ts';

interface Started {
  readonly first: IteratorResult<Uint8Array>;
  readonly rest: AsyncGenerator<Uint8Array>;
}

/** @throws the errors of `start`; the error that broke the download, if it cannot be resumed. */
export async function* resumed(
  start: () => Promise<Started>,
  retries: number,
): AsyncGenerator<Uint8Array> {
  const key = randomBytes(KEY_BYTES);
  let deliveredTag = universalHash(key).digest();
  let deliveredBytes = 0;
  let failure: unknown;
  for (let left = retries; ; left--) {
    const { first, rest } = await start();
    const [skipped, received] = [universalHash(key), universalHash(key)];
    let toSkip = deliveredBytes;
    try {
      for (let next = first; !next.done; next = await rest.next()) {
        const part = next.value.subarray(toSkip);
        if (toSkip > 0) {
          skipped.update(next.value.subarray(0, toSkip));
          toSkip -= next.value.length - part.length;
          if (toSkip === 0 && !timingSafeEqual(skipped.digest(), deliveredTag)) throw failure;
        }
        received.update(next.value);
        deliveredBytes += part.length;
        if (part.length > 0) yield part;
      }
      if (toSkip > 0) throw failure;
      return;
    } catch (thrown) {
      if (thrown === failure || left === 0 || !isUnanswered(toBzzzError(thrown).code)) throw thrown;
      failure = thrown;
      if (toSkip === 0) deliveredTag = received.digest();
    } finally {
      await rest.return(undefined);
    }
  }
}
