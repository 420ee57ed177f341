/**
 * Counts refused control calls for the security score.
 * @module
 */
import type { AuditPage, AuditQuery } from './documents.ts';

/** The newest refusals of each user that are looked at. */
const NEWEST = 200;

/** An operator who says no to a signature refuses what was asked, not who asked. */
const isNo = ({ details }: AuditPage['rows'][number]): boolean => details?.rule === 'approval';

/** Calls of this host's users that were refused since then. @throws DISK_FAILED. */
export async function deniedCalls(
  reader: { page(query: AuditQuery): Promise<AuditPage> },
  since: string,
): Promise<number> {
  const pages = await Promise.all(
    ['owner', 'group'].map((actor) =>
      reader.page({ actor, outcome: 'refused', since, limit: NEWEST }),
    ),
  );
  return pages.flatMap(({ rows }) => rows.filter((row) => !isNo(row))).length;
}
