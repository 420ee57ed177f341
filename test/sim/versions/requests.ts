/** The version simulator's client workload: writes, deletions, purges, reads and retries. */
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { contentCid } from '../../../src/base/codec.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import { findVersion } from '../../../src/ucxl/versions/store/mainline.ts';
import type { WriteResult } from '../../../src/ucxl/versions/writer.ts';
import type { Process, Service } from './process.ts';
import type { World } from './world.ts';

export interface WriteRequest {
  readonly at: string;
  /** Null for a deletion. */
  readonly text: string | null;
  readonly request?: string;
  readonly ifVersion?: number;
  readonly require?: 'quorum';
  readonly isPurge?: true;
}

/** Sends one random request to a random host. */
export function sendRandomRequest(world: World): void {
  const { rng, hosts, writes, plan } = world;
  const ready = hosts.flatMap(({ process }) => (process?.service === undefined ? [] : [process]));
  if (ready.length === 0) return;
  const process = rng.pick(ready);
  const { privateAddress } = process.host;
  const at = rng.chance(plan.own) ? privateAddress : rng.pick(world.sharedAddresses);
  const before = writes.filter(
    (write) => write.request !== undefined && isAllowed(write.at, privateAddress),
  );
  if (rng.chance(0.15)) {
    run(process, (service) => read(service, at, 1 + rng.below(9)));
  } else if (before.length > 0 && rng.chance(0.25)) {
    write(process, rng.pick(before.slice(-5)));
  } else {
    run(process, async (service) => {
      const input = await newWrite(world, service, at);
      writes.push(input);
      write(process, input);
    });
  }
}

const isAllowed = (at: string, privateAddress: string): boolean =>
  at === privateAddress || at.includes('shared');

async function newWrite(world: World, { store }: Service, at: string): Promise<WriteRequest> {
  const { rng } = world;
  if (world.hasPurges && rng.chance(0.15)) return { at, text: null, isPurge: true };
  const latest = (await store.latest(parseSeries(at)))?.seq ?? 0;
  const request = toHex(Uint8Array.from({ length: 16 }, () => rng.below(256)));
  return {
    at,
    // Use few distinct texts, so that clients sometimes write the same content.
    text: rng.chance(0.15) ? null : `text ${rng.below(world.hasPurges ? 12 : 200)}`,
    ...(rng.chance(0.7) ? { request } : {}),
    ...(rng.chance(world.plan.conditional)
      ? { ifVersion: rng.chance(0.8) ? latest : rng.below(9) }
      : {}),
  };
}

export function write(process: Process, input: WriteRequest): void {
  const { world, host } = process;
  const { checker } = world;
  world.trace(host, `is asked for ${JSON.stringify(input)}`);
  const since = world.now;
  run(process, async (service) => {
    try {
      const written = await writeTo(service, input);
      world.trace(host, `wrote ${written.version.seq} ${written.version.id.slice(0, 8)}`);
      checker.checkAcknowledged(process, input, written, since);
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      // The retry of a purged write is refused.
      if (code === 'GONE' && world.hasPurges && input.request !== undefined) return;
      const isExpected =
        code === 'CONFLICT' || (code === 'NO_QUORUM' && input.at !== host.privateAddress);
      if (input.ifVersion === undefined || !isExpected) throw thrown;
      world.trace(host, `refuses: ${code}`);
      checker.stats.conflicts++;
    }
  });
}

export function writeTo(
  { writer }: Pick<Service, 'writer'>,
  write: WriteRequest,
): Promise<WriteResult> {
  const { at, text, request, isPurge, ...options } = write;
  const content = utf8Bytes(text ?? '');
  const version = {
    ...(text === null
      ? { pin: null, size: 0, type: '', ...(isPurge && { isPurge }) }
      : { pin: contentCid(content).toString(), size: content.length, type: 'text/plain', content }),
    ...(request === undefined ? {} : { request }),
  };
  return writer.write(parseSeries(at), version, options);
}

/** Reads version `n`, if it exists. */
async function read({ store }: Service, at: string, n: number): Promise<void> {
  const head = await store.latest(parseSeries(at));
  if (head === undefined || head.seq < n) return;
  const found = await findVersion(store, parseConcrete(numbered(at, `*~${n}`)), async () => {});
  if (found?.seq !== n) throw new Error(`number ${n} is ${found?.seq} at ${at}`);
}

/** Inserts a version selector into an address. */
export const numbered = (at: string, temporal: string): string =>
  at.replace(':handbook/', `:handbook/${temporal}/`);

/** Runs client work. Any exception is a bug, and ends the run. */
function run(process: Process, work: (service: Service) => Promise<void>): void {
  const { service, world } = process;
  if (service !== undefined) work(service).catch((thrown: unknown) => world.caught(thrown));
}
