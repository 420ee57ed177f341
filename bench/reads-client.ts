/**
 * The client process of `reads-under-kills.ts`. Reads its task as JSON from standard input and
 * prints the outcome of each read.
 * @module
 */
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { toBzzzError } from '../src/base/errors.ts';
import { connect } from '../src/client/node/connect.ts';
import type { Connector } from '../src/client/types.ts';

/** A page whose content starts with its own address. */
export interface Page {
  readonly address: string;
  /** In bytes. */
  readonly size: number;
  /** The tokens of the hosts to read it from. */
  readonly tokens: readonly string[];
}

export interface Task {
  /** The pages to read, in order. */
  readonly reads: readonly Page[];
  /** The interval between reads, regardless of whether earlier ones have completed. */
  readonly everyMs: number;
  /** The clients' state folder. */
  readonly folder: string;
}

/** The latency of a read, or its error. */
export type Outcome = { readonly ms: number } | { readonly error: string };

const clients = new Map<string, Connector>();

/** Returns the client for a page. Pages read from the same hosts share one. */
function clientFor({ tokens }: Page, folder: string): Connector {
  const name = tokens.join();
  const known = clients.get(name);
  if (known !== undefined) return known;
  const outbox = join(folder, String(clients.size));
  const made = connect({ backend: 'real', tokens, outbox });
  clients.set(name, made);
  return made;
}

async function read(connector: Connector, { address, size }: Page): Promise<Outcome> {
  const started = performance.now();
  try {
    const found = await connector.get(address);
    const ms = performance.now() - started;
    const isRight = found.bytes.length === size && found.text().startsWith(`${address} `);
    return isRight ? { ms } : { error: 'another content than was written' };
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    return { error: `${code}: ${message}` };
  }
}

const { reads, everyMs, folder }: Task = JSON.parse(await text(process.stdin));
// Connect first, as a long-running program would already be connected.
for (const page of reads) clientFor(page, folder);
await Promise.all([...clients.values()].map((connector) => connector.call('GET /v1/status')));
const outcomes = reads.map(async (page, n) => {
  await sleep(n * everyMs);
  return read(clientFor(page, folder), page);
});
process.stdout.write(JSON.stringify(await Promise.all(outcomes)));
await Promise.all([...clients.values()].map((connector) => connector.close()));
