/**
 * Resumes a download whose host has failed. The next host sends the content from its start, and
 * the part that was already delivered is compared by its MAC, so two versions are never spliced.
 *
 * The MAC is GMAC (NIST SP 800-38D), which is much faster than SHA-256. Its random key and its tags
 * never leave this process, so hosts cannot construct a collision, and the nonce may repeat.
 * @module
 */
import { type CipherGCM, createCipheriv, randomBytes, timingSafeEqual } from 'node:crypto';
import { toBzzzError } from '../../base/errors.ts';
import { isUnanswered } from './reconnect.ts';

interface Started {
  readonly first: IteratorResult<Uint8Array>;
  readonly rest: AsyncGenerator<Uint8Array>;
}

function tagOf(mac: CipherGCM): Uint8Array {
  mac.final();
  return mac.getAuthTag();
}

/** @throws the errors of `start`; the error that broke the download, if it cannot be resumed. */
export async function* resumed(
  start: () => Promise<Started>,
  retries: number,
): AsyncGenerator<Uint8Array> {
  const key = randomBytes(32);
  const createMac = (): CipherGCM => createCipheriv('aes-256-gcm', key, new Uint8Array(12));
  let deliveredTag = tagOf(createMac());
  let deliveredBytes = 0;
  let failure: unknown;
  for (let left = retries; ; left--) {
    const { first, rest } = await start();
    const [skipped, received] = [createMac(), createMac()];
    let toSkip = deliveredBytes;
    try {
      for (let next = first; !next.done; next = await rest.next()) {
        const part = next.value.subarray(toSkip);
        if (toSkip > 0) {
          skipped.setAAD(next.value.subarray(0, toSkip));
          toSkip -= next.value.length - part.length;
          if (toSkip === 0 && !timingSafeEqual(tagOf(skipped), deliveredTag)) throw failure;
        }
        received.setAAD(next.value);
        deliveredBytes += part.length;
        if (part.length > 0) yield part;
      }
      if (toSkip > 0) throw failure;
      return;
    } catch (thrown) {
      if (thrown === failure || left === 0 || !isUnanswered(toBzzzError(thrown).code)) throw thrown;
      failure = thrown;
      if (toSkip === 0) deliveredTag = tagOf(received);
    } finally {
      await rest.return(undefined);
    }
  }
}
