/**
 * Finds the version of a file that a user names with `--at`, `--from` or `--to`. Everything that
 * `bzzz history` prints to identify a version is accepted, including conflicting versions, which an
 * address can select only by content hash.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import type { HistoryEntryView } from '../../../schemas/schemas.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { withSelector } from '../../terminal/file-arguments.ts';
import { parseTime } from '../../terminal/input.ts';
import { withPin } from './read.ts';

export type Version = Omit<HistoryEntryView, 'siblings'>;

export interface FoundVersion {
  readonly version: Version;
  /** The history entry with the same number: the version itself, or one that it conflicts with. */
  readonly entry: HistoryEntryView;
}

export const VERSION_FORMS = 'number, content hash or time';
export const HISTORY_PAGE = 1_000;
/** `parseTime` alone would accept almost any text that contains a number. */
const TIME = /^(?:\d{4}-\d\d-\d\d(?:[T ].+)?|(?:\d+[smhd])+)$/;

/**
 * Parses the version of a directory.
 * @returns a time in ISO 8601, or undefined for the latest version.
 * @throws BAD_USAGE.
 */
export function timeOption(option: string, text: string): string | undefined {
  if (text === 'latest') return undefined;
  if (TIME.test(text)) return parseTime(option, text);
  throw new BzzzError('BAD_USAGE', `${option} must be a time for a directory, got "${text}"`, {
    why: 'each file has its own version numbers',
    hint: 'specify a time such as 2h or 2026-01-31T08:00:00Z',
  });
}

/** Searches one history entry. Without a match, the search continues with the previous entry. */
interface Search {
  /** The version number, if it is known. Only that entry is then searched. */
  readonly number?: number;
  readonly pick: (entry: HistoryEntryView) => readonly Version[];
}

/** @throws BAD_USAGE. */
function parseVersion(option: string, text: string): Search {
  const [, digits, conflict] = /^(?:\*~)?(\d{1,15})( conflict)?$/.exec(text) ?? [];
  if (digits !== undefined) {
    return { number: Number(digits), pick: (one) => (conflict ? one.siblings : [one]) };
  }
  if (text === 'latest') return { pick: (one) => [one] };
  const first = (test: (version: Version) => boolean) => (one: HistoryEntryView) =>
    [one, ...one.siblings].filter(test).slice(0, 1);
  if (/^(?:bafkrei[a-z2-7]{52}|[0-9a-f]{64})$/.test(text)) {
    return { pick: first(({ pin, id }) => pin === text || id === text) };
  }
  if (TIME.test(text)) {
    const limit = parseTime(option, text);
    const writtenThen = first(({ time }) => time === limit);
    return { pick: (one) => [...writtenThen(one), ...(one.time < limit ? [one] : [])].slice(0, 1) };
  }
  throw new BzzzError('BAD_USAGE', `invalid version "${text}" for ${option}`, {
    hint: 'specify a version number or content hash from `bzzz history`, or a time such as 2h or 2026-01-31T08:00:00Z',
  });
}

/**
 * @param option names the source of `text` in errors.
 * @throws BAD_USAGE; NOT_FOUND; GONE if the version was dropped; TEMPORAL_OUT_OF_RANGE; CONFLICT if several versions match.
 */
export async function findVersion(
  client: ControlClient,
  address: string,
  option: string,
  text: string,
): Promise<FoundVersion> {
  const { number, pick } = parseVersion(option, text);
  if (!/^ucxl:\/\/[^/]*(?:$|\/(?![*~^%]))/i.test(address)) {
    throw new BzzzError('BAD_USAGE', 'expected a path or an address without a version selector', {
      why: 'a content hash or a version selector already identifies one version',
      hint: `specify the version only with ${option}`,
    });
  }
  const hint = `run \`bzzz history ${shellQuote(address)}\``;
  const limit = number === undefined && text !== 'latest' ? HISTORY_PAGE : 1;
  let before = number === undefined ? undefined : number + 1;
  let isDropped = false;
  do {
    const query = { address, limit, before };
    const page = await client.invoke('GET /v1/records/history', { query });
    for (const entry of page.toReversed()) {
      const [version, ...others] = (number ?? entry.version) === entry.version ? pick(entry) : [];
      if (version === undefined) continue;
      if (others.length === 0) return { version, entry };
      throw new BzzzError('CONFLICT', `"${text}" matches ${others.length + 1} versions`, {
        hint: `${hint} and specify the content hash of one of them`,
      });
    }
    before = page[0]?.version ?? before;
    isDropped = page.length === 0 && (before ?? 0) > 1;
  } while (number === undefined && !isDropped && (before ?? 0) > 1);
  const why = isDropped && number === undefined && `the versions before ${before} were dropped`;
  // A hash that is not in the history may never have been there.
  if (isDropped && (number !== undefined || TIME.test(text))) {
    const which =
      number === undefined
        ? `the history of ${address} at ${text}`
        : `version ${number} of ${address}`;
    throw new BzzzError('GONE', `${which} was dropped`, {
      why: why || 'the file keeps only its latest versions',
      hint: `${hint} to list the versions that are kept`,
      details: { dropped: true, ...(why && { first: before }) },
    });
  }
  throw new BzzzError('TEMPORAL_OUT_OF_RANGE', `version "${text}" of ${address} not found`, {
    ...(why && { why }),
    hint: `${hint} to list the versions`,
  });
}

/**
 * Returns an address that selects the version given with `--at`.
 * @throws GONE for a deletion, and the errors of {@link findVersion}.
 */
export async function addressAt(
  client: ControlClient,
  address: string,
  at: string | undefined,
): Promise<string> {
  if (at === undefined || at === 'latest') return address;
  const { version, entry } = await findVersion(client, address, '--at', at);
  if (version.pin === null) {
    throw new BzzzError('GONE', `version ${version.version} of ${address} is a deletion`, {
      hint: `run \`bzzz history ${shellQuote(address)}\` and choose a version that has content`,
    });
  }
  // Any other value could change the path of the address.
  if (!Number.isSafeInteger(version.version)) {
    throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid version number');
  }
  // A read by number also returns the version's metadata, such as its media type.
  return version === entry
    ? withSelector(address, `*~${version.version}`)
    : withPin(address, version.pin);
}
