/**
 * Keeps the size limit of release 0.3 while a member runs it. Such a host ignores the versions of
 * larger content, and would return an earlier version as the latest. Delete this file in the
 * release after 0.4.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { describeRefusals } from '../../dht/refusal.ts';
import type { Source } from '../../ucxl/content.ts';

/** Returns the names of the members whose latest announcement lacks the tag `mesh/1`. */
export type OldHosts = () => readonly string[];

/**
 * @param size the size that the client declared, if any.
 * @returns the same content.
 * @throws TOO_LARGE: at once if `size` is too large, and otherwise while the content is read.
 */
export function limitForOldHosts(source: Source, size: number | undefined, old: OldHosts): Source {
  if (source instanceof Uint8Array) return source;
  if (size === undefined) return limited(source, old);
  check(size, old);
  return source;
}

async function* limited(source: AsyncIterable<Uint8Array>, old: OldHosts) {
  let size = 0;
  for await (const part of source) {
    if (size <= LIMITS.smallChunksBytes) check(size + part.length, old);
    size += part.length;
    yield part;
  }
}

function check(size: number, old: OldHosts): void {
  const hosts = size > LIMITS.smallChunksBytes ? old() : [];
  if (hosts.length === 0) return;
  const refusals = hosts.map((peerId) => ({ peerId, kind: 'large', reason: 'release' }) as const);
  const { why, hint } = describeRefusals(refusals, (name) => name);
  throw new BzzzError('TOO_LARGE', 'content over 64 MiB requires a newer release on all hosts', {
    why,
    hint: `${hint}, or split the content`,
    details: { hosts },
  });
}
