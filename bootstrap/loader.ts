/**
 * Loads the bootstrap peers, which a node dials first in order to find its cluster.
 *
 * They come from the setting `BZZZ_DHT_BOOTSTRAP_NODES` and from the file `BZZZ_BOOTSTRAP_FILE`. In
 * either, `srv:NAME` refers to DNS SRV records. If one source fails, the others are still used. The
 * addresses in an invitation also serve as bootstrap peers.
 *
 * A dedicated bootstrap node is a member with the role `observer` that listens at a known address:
 *
 * ```
 * bzzz invite --role observer        # on a member
 * bzzz join STRING && bzzz daemon    # on the bootstrap host
 * ```
 *
 * It has no key share, no vote and no privileges. It can be shut down once all hosts have joined,
 * because members remember each other's addresses and learn new ones from announcements and the
 * DHT.
 * @module
 */
import { readFile, stat } from 'node:fs/promises';
import { z } from 'zod';
import { BzzzError, toBzzzError } from '../src/base/errors.ts';
import { fileText, trimmedLines } from '../src/base/file-text.ts';
import { parseJsonText } from '../src/base/json-text.ts';
import type { Logger } from '../src/base/ports.ts';
import { unquoted } from '../src/base/setting-values.ts';
import { type BootstrapPeer, parseBootstrapPeer } from './peer-address.ts';

/** `nodes` holds the items of the setting, and `file` is the path of a peer list. */
export interface LoadOptions {
  readonly nodes: readonly string[];
  readonly file: string | undefined;
}

export interface LoadDeps {
  readonly log: Pick<Logger, 'warn'>;
}

/** `services` holds the names to resolve with DNS SRV queries. */
export interface PeerList {
  readonly peers: readonly BootstrapPeer[];
  readonly services: readonly string[];
}

const MAX_FILE_BYTES = 1_048_576;
const MAX_PEERS = 256;
const MAX_SRV_NAMES = 16;
const SRV_PREFIX = 'srv:';

const entrySchema = z.strictObject({ address: z.string(), peerId: z.string().optional() });
const jsonSchema = z.union([
  z.array(z.unknown()),
  z.strictObject({ peers: z.array(z.unknown()) }).transform(({ peers }) => peers),
]);

/** One entry of a peer list. `source` is its location, for log messages. */
interface Entry {
  readonly text: string;
  /** A peer id given separately from the address. */
  readonly peerId?: string;
  readonly source: string;
}

/**
 * Reads all sources. Unreadable sources and invalid entries are logged with their location and
 * skipped.
 * @returns at most 256 peers and 16 SRV names, without duplicates.
 */
export async function loadPeers(options: LoadOptions, deps: LoadDeps): Promise<PeerList> {
  const lines: Entry[] = options.nodes.map((text) => ({
    text,
    source: 'BZZZ_DHT_BOOTSTRAP_NODES',
  }));
  if (options.file !== undefined) lines.push(...(await readList(options.file, deps.log)));
  const trimmed = lines.map((line) => ({ ...line, text: unquoted(line.text) }));
  const services = trimmed.flatMap(({ text }) =>
    text.startsWith(SRV_PREFIX) ? [text.slice(SRV_PREFIX.length)] : [],
  );
  const found = trimmed
    .filter(({ text }) => !text.startsWith(SRV_PREFIX))
    .flatMap((line) => parseEntry(line, deps.log) ?? []);
  const unique = new Map(found.map((peer) => [`${peer.addr} ${peer.peerId}`, peer]));
  const names = [...new Set(services)];
  const ignored = Math.max(0, unique.size - MAX_PEERS) + Math.max(0, names.length - MAX_SRV_NAMES);
  if (ignored > 0) {
    deps.log.warn(
      { ignored, hint: `list at most ${MAX_PEERS} addresses and ${MAX_SRV_NAMES} SRV names` },
      'too many bootstrap addresses; ignored the last ones',
    );
  }
  return {
    peers: [...unique.values()].slice(0, MAX_PEERS),
    services: names.slice(0, MAX_SRV_NAMES),
  };
}

function parseEntry(
  { text, peerId, source }: Entry,
  log: LoadDeps['log'],
): BootstrapPeer | undefined {
  try {
    const peer = parseBootstrapPeer(text);
    if (peerId === undefined || peer.peerId !== undefined) return peer;
    return parseBootstrapPeer(`${peer.addr}/p2p/${peerId}`);
  } catch (thrown) {
    const { message, why } = toBzzzError(thrown, 'BAD_CONFIG');
    log.warn(
      {
        source,
        entry: text.slice(0, 200),
        reason: message,
        why,
        hint: 'use an address such as HOST:4750 or /ip4/192.168.1.7/tcp/4750',
      },
      'ignored an invalid bootstrap address',
    );
    return undefined;
  }
}

async function readList(file: string, log: LoadDeps['log']): Promise<readonly Entry[]> {
  try {
    const { size } = await stat(file);
    if (size > MAX_FILE_BYTES)
      throw new BzzzError('TOO_LARGE', `${file} is too large (${size} bytes)`);
    const text = fileText(await readFile(file), file, 'BAD_CONFIG');
    return /^\s*[[{]/.test(text) && isJson(text) ? fromJson(file, text) : fromLines(file, text);
  } catch (thrown) {
    const { message } = toBzzzError(thrown, 'BAD_CONFIG');
    log.warn(
      { file, reason: message, hint: 'check the path in BZZZ_BOOTSTRAP_FILE' },
      'cannot read the bootstrap file; continuing without it',
    );
    return [];
  }
}

/** Parses entries that line breaks, commas or semicolons separate. `#` starts a comment, and blank lines are skipped. */
function fromLines(file: string, text: string): readonly Entry[] {
  return trimmedLines(text).flatMap((line, i) => {
    const entries = line
      .replace(/(^|\s)#.*$/, '')
      .split(/[,;]/)
      .map(unquoted);
    return entries
      .filter((entry) => entry !== '')
      .map((entry) => ({ text: entry, source: `${file}:${i + 1}` }));
  });
}

/**
 * Parses `["host:port", ...]` or `{"peers": [{"address": ..., "peerId": ...}]}`. Items are
 * validated individually later, so one typo does not discard the others.
 */
function fromJson(file: string, text: string): readonly Entry[] {
  const result = jsonSchema.safeParse(parseJsonText(text, file, 'BAD_CONFIG'));
  if (!result.success) {
    throw new BzzzError('BAD_CONFIG', `${file} does not contain a list of addresses`);
  }
  return result.data.map((item, i) => {
    const source = `${file}[${i}]`;
    if (typeof item === 'string') return { text: item, source };
    const entry = entrySchema.safeParse(item);
    if (!entry.success) return { text: JSON.stringify(item), source };
    const { address, peerId } = entry.data;
    return { text: address, source, ...(peerId === undefined ? {} : { peerId }) };
  });
}

/**
 * A line such as `[fd00::7]:4750` starts like JSON but is not. Malformed JSON still counts as JSON.
 */
function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return !/^\s*\[[0-9a-fA-F:.]+\]/.test(text);
  }
}
