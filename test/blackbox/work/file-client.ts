/** Requests to the file store, in the terms of the history. */
import { hash } from 'node:crypto';
import { base32nopad } from '@scure/base';
import type { Host } from '../harness/host.ts';
import type { Query } from '../harness/http.ts';
import {
  all,
  busyAsRefusal,
  mapOutput,
  must,
  now,
  type Outcome,
  type Output,
  ok,
  type Value,
  type Version,
  type WriteRequest,
} from '../history.ts';
import type { Round } from '../round.ts';

/** A client turns to another host if it has no response after this time. */
export const PATIENCE_MS = 1_500;
const PAGE = 100;
/** CIDv1, the raw codec, and a SHA-256 hash of 32 bytes. */
const CID_PREFIX = Buffer.from([0x01, 0x55, 0x12, 0x20]);

/** Addresses in a history leave out this common prefix. */
export const ROOT = 'ucxl://shared:check@lab:files/';

export function pinOf(content: string | Buffer): string {
  const cid = Buffer.concat([CID_PREFIX, hash('sha256', content, 'buffer')]);
  return `b${base32nopad.encode(cid).toLowerCase()}`;
}

const valuesByPin = new Map<string, string>();

/** A hash that no client wrote is returned unchanged, and so matches no write. */
export const valueOfPin = (pin: string | null): Value => pin && (valuesByPin.get(pin) ?? pin);

export function newWrite(round: Round, address: string, rest: Partial<WriteRequest>): WriteRequest {
  const key = round.unique('w');
  valuesByPin.set(pinOf(key), key);
  return { address, key, value: key, ...rest };
}

/** Empty, except on an old host of an upgrade. */
export const writeOptions = ({ build }: Host): Query =>
  build.needsOptions ? { ack: 'quorum' } : {};

/** Empty for a consistent read, except on an old host of an upgrade. */
export function readOptions({ build }: Host, consistent: boolean): Query {
  if (consistent) return build.needsOptions ? { consistent } : {};
  return build.is07 ? {} : { stale: true };
}

export function write(
  round: Pick<Round, 'recorder'>,
  host: Host,
  request: WriteRequest,
): Promise<Outcome<Output<'write'>>> {
  const { key, value, address, ...options } = request;
  const fields = { address: ROOT + address, ...writeOptions(host), ...options };
  const headers = { 'idempotency-key': `"${key}"` };
  return round.recorder.record('write', host.name, request, async () => {
    const outcome: Outcome<Output<'write'>> =
      value === null
        ? await host.request('/v1/records', { method: 'DELETE', headers, query: fields })
        : await host.request('/v1/records/put', {
            headers,
            body: { ...fields, bytes: value, encoding: 'utf8' },
          });
    // The version that this write may have created is dropped.
    if (outcome.result === 'failed' && outcome.details?.dropped)
      return { ...outcome, result: 'unknown' };
    return mapOutput(busyAsRefusal(outcome), ({ version, ack }) => ({ version, ack }));
  });
}

/** Retries elsewhere after `BUSY`, `NO_QUORUM` or an unknown result, and sometimes as if a response was lost. */
export async function writeWithRetries(
  round: Round,
  first: Host,
  request: WriteRequest,
): Promise<void> {
  let host = first;
  for (let attempt = 0; attempt < 3; attempt++) {
    const outcome = await round.waitAtMost(PATIENCE_MS, write(round, host, request));
    const isFinal =
      outcome?.result === 'ok' ||
      (outcome?.result === 'failed' && !['BUSY', 'NO_QUORUM'].includes(outcome.code));
    if (isFinal && round.random.chance(0.8)) return;
    host = round.anyHost(isFinal ? undefined : host);
  }
}

/** Reads the latest version. `NOT_FOUND`, `GONE` and `CONFLICT` are results like any other. */
export async function fetchLatest(
  host: Host,
  address: string,
  consistent = true,
): Promise<Outcome<Output<'read'>>> {
  type File = { version: number; pin: string; bytes: string; conflicts?: number; stale: boolean };
  const outcome = await host.get<File>('/v1/records/get', {
    address: ROOT + address,
    ...readOptions(host, consistent),
  });
  if (outcome.result === 'ok') {
    const { version, pin, bytes, conflicts = 0, stale } = outcome.output;
    const content = Buffer.from(bytes, 'hex');
    return ok({
      version,
      value: String(content),
      conflicts,
      stale,
      matchesHash: pinOf(content) === pin,
    });
  }
  if (!['NOT_FOUND', 'GONE', 'CONFLICT'].includes(outcome.code)) return outcome;
  const {
    version = 0,
    conflicts = 0,
    stale = false,
    pin = null,
  } = (outcome.details ?? {}) as Partial<File>;
  // The file exists, but its content is unreachable.
  if (outcome.code === 'NOT_FOUND' && version > 0) return outcome;
  const value = outcome.code === 'CONFLICT' ? valueOfPin(pin) : null;
  return ok({ version, value, conflicts, stale, matchesHash: true });
}

export function read(
  round: Round,
  host: Host,
  address: string,
  consistent = true,
): Promise<Outcome<Output<'read'>>> {
  return round.recorder.record('read', host.name, { address, consistent }, () =>
    fetchLatest(host, address, consistent),
  );
}

/** Lists a directory, and records that as a read of each file that it may have. */
export async function list(
  round: Round,
  host: Host,
  directory: string,
  addresses: readonly string[],
): Promise<void> {
  type Found = { address: string; version: number; pin: string | null; conflicts?: number };
  // Release 0.7 has no option for a consistent listing.
  const consistent = !host.build.needsOptions;
  const begin = now();
  const outcome = await host.get<{ found: Found[] }>('/v1/records/discover', {
    address: `${ROOT}${directory}/**`,
    removed: true,
  });
  const times = { begin, end: now() };
  for (const address of addresses) {
    const result = mapOutput(outcome, ({ found }) => {
      const {
        version = 0,
        pin = null,
        conflicts = 0,
      } = found.find((one) => one.address.endsWith(`/${address}`)) ?? {};
      return { version, value: valueOfPin(pin), conflicts, stale: false, matchesHash: true };
    });
    const input = { address, consistent, isListing: true } as const;
    round.recorder.operations.push({ kind: 'read', host: host.name, ...times, input, ...result });
  }
}

interface Entry {
  readonly id: string;
  readonly version: number;
  readonly pin: string | null;
  readonly parents: readonly string[];
  readonly siblings: readonly Entry[];
}

const shortId = (id: string): string => id.slice(0, 12);

const versionOf = ({ id, version, pin, parents }: Entry, isSibling: boolean): Version => ({
  id: shortId(id),
  version,
  value: valueOfPin(pin),
  parents: parents.map(shortId).sort(),
  isSibling,
});

/** Returns the host's own copy of a history. */
export async function fetchVersions(host: Host, address: string): Promise<Version[]> {
  const entries: Entry[] = [];
  for (;;) {
    const query = {
      address: ROOT + address,
      limit: PAGE,
      before: entries[0]?.version,
      ...readOptions(host, false),
    };
    const outcome = await host.get<Entry[]>('/v1/records/history', query);
    const page = outcome.result !== 'ok' && outcome.code === 'NOT_FOUND' ? [] : must(outcome);
    entries.unshift(...page);
    if (page.length < PAGE || page[0]!.version === 1) break;
  }
  return entries.flatMap((entry) => [
    versionOf(entry, false),
    ...entry.siblings.map((sibling) => versionOf(sibling, true)),
  ]);
}

/** Returns the writes to the round's own addresses. */
export const writesByAddress = (round: Round): Map<string, WriteRequest[]> =>
  Map.groupBy(
    all(round.history, 'write')
      .map(({ input }) => input)
      .filter(({ address }) => address.startsWith(`${round.name}/`)),
    ({ address }) => address,
  );
