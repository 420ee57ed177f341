/**
 * Counts the refused API calls in the audit log, as an input to the security score.
 * @module
 */
import type { AuditPage, AuditQuery } from './schemas.ts';

/** At most this many recent refusals are counted per user. */
const MAX_PER_USER = 200;

/**
 * Counts the refused calls of this host's users since an ISO 8601 time.
 * @throws DISK_FAILED.
 */
export async function deniedCalls(
  reader: { page(query: AuditQuery): Promise<AuditPage> },
  since: string,
): Promise<number> {
  const pages = await Promise.all(
    ['owner', 'group', 'mcp'].map((actor) =>
      reader.page({ actor, outcome: 'refused', since, limit: MAX_PER_USER }),
    ),
  );
  return pages.flatMap(({ rows }) => rows).length;
}
