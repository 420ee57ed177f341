/**
 * Reads a managed CA's inventory. One host could hide or invent rows, so a login asks all of its
 * witnesses (../quorum-read.ts) and merges their results.
 * @module
 */

import { z } from 'zod';
import { compareText } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { type CertificateEntry, certificateEntry, certificatePage } from '../../ca/api-schemas.ts';
import type { Filter } from '../../ca/service/messages.ts';
import type { HostClient } from '../host-client.ts';
import { readFromWitnesses } from '../quorum-read.ts';

/** The most that one host may send in one search. */
const MAX = { rows: 100_000, pages: 200, characters: 128 * 1_048_576 } as const;
/** A host waits up to 30 s for the holders. */
const PAGE_TIMEOUT_MS = 40_000;

/** For the keys of maps. V8 hashes very long strings by length alone, so they collide. */
const shortText = z.string().max(128);

/** Ignores the fields that a later release may add. */
const pageSchema = z.object({
  ...certificatePage.shape,
  entries: z.array(
    z.object({
      ...certificateEntry.shape,
      id: shortText.pipe(certificateEntry.shape.id),
      serial: shortText,
    }),
  ),
  silent: z.array(shortText).max(256),
});

export interface Listing {
  /** Ascending by expiry. */
  readonly entries: readonly CertificateEntry[];
  /** The peer IDs of the holders that did not respond. */
  readonly silent: readonly string[];
  /** False if certificates may be missing. */
  readonly isComplete: boolean;
}

async function readPages(host: HostClient, key: string, filter: Filter): Promise<Listing> {
  const entries = new Map<string, CertificateEntry>();
  const silent = new Set<string>();
  let [after, characters, isComplete] = ['', 0, true];
  for (let pages = 0; pages < MAX.pages; pages++) {
    const response = await host.unchecked('GET /v1/ca/{key}/certificates', {
      path: { key },
      query: { ...filter, after },
      timeoutMs: PAGE_TIMEOUT_MS,
    });
    const page = pageSchema.safeParse(response).data;
    if (page === undefined || (page.next !== null && page.next <= after))
      throw new BzzzError('BAD_MESSAGE', `${host.name} sent an invalid list of certificates`);
    for (const entry of page.entries) entries.set(rowOf(entry), entry);
    for (const holder of page.silent) silent.add(holder);
    isComplete &&= page.isComplete;
    characters += JSON.stringify(page).length;
    if (entries.size > MAX.rows || characters > MAX.characters) break;
    if (page.next === null)
      return { entries: [...entries.values()], silent: [...silent], isComplete };
    after = page.next;
  }
  throw new BzzzError('TOO_LARGE', `${host.name} lists too many certificates`, {
    hint: 'select fewer, for example with --name or --user',
  });
}

const rowOf = ({ id, serial }: CertificateEntry): string => `${id} ${serial}`;

const isEnded = ({ state }: CertificateEntry): boolean =>
  state === 'revoked' || state === 'expired';

const factsOf = (entry: CertificateEntry): string =>
  JSON.stringify([entry.subject, entry.names, entry.role, entry.until, entry.state]);

/**
 * Takes the union. A row is disputed unless two hosts agree on it, or only one was asked. The only
 * host that responds is not trusted, because it can make the others' searches fail.
 */
function mergeEntries(listings: readonly Listing[], asked: number): readonly CertificateEntry[] {
  const rows = new Map<string, readonly CertificateEntry[]>();
  for (const entry of listings.flatMap(({ entries }) => entries))
    rows.set(rowOf(entry), [...(rows.get(rowOf(entry)) ?? []), entry]);
  return [...rows.values()].flatMap((reports) => {
    if (asked === 1) return reports;
    const agreed = reports
      .filter(({ isDisputed }) => !isDisputed)
      .find((one, i, all) => all.slice(0, i).some((other) => factsOf(other) === factsOf(one)));
    // One host's word must not make a certificate look harmless.
    const cautious = reports.find((one) => !isEnded(one)) ?? reports[0];
    return agreed ?? (cautious ? { ...cautious, isDisputed: true } : []);
  });
}

/**
 * Returns all certificates that match the filter.
 * @throws the most telling error if no host responds; INTERRUPTED.
 */
export async function findCertificates(
  client: HostClient,
  keyId: string,
  filter: Filter,
): Promise<Listing> {
  const {
    responses: listings,
    isComplete,
    asked,
  } = await readFromWitnesses(
    client,
    (host) => readPages(host, keyId, filter),
    (listing) => listing.isComplete,
  );
  return {
    entries: mergeEntries(listings, asked).toSorted((a, b) => compareText(a.until, b.until)),
    silent: [...new Set(listings.flatMap(({ silent }) => silent))],
    isComplete,
  };
}
