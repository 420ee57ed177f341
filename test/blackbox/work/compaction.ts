/**
 * Addresses that drop their old versions. They are outside the round's directory, whose histories
 * must be complete, but their writes and reads have the same properties.
 */
import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Host } from '../harness/host.ts';
import { listen } from '../harness/http.ts';
import { all, mapOutput, must, type Outcome, type Output, ok, RequestError } from '../history.ts';
import type { Round, Workload } from '../round.ts';
import {
  fetchLatest,
  fetchVersions,
  newWrite,
  PATIENCE_MS,
  ROOT,
  read,
  valueOfPin,
  write,
  writeWithRetries,
} from './file-client.ts';

const COUNTER_KEEP = 3;

type View = Output<'kept-history'>;

/** A conflicting version can have a lower number than any in the history. */
async function fetchView(host: Host, address: string): Promise<Outcome<View>> {
  type Siblings = { siblings?: { version: number; pin: string | null }[] };
  try {
    const listed = await fetchVersions(host, address);
    const query = { address: `${ROOT}${address}?siblings`, stale: true };
    const { siblings = [] } =
      listed.length > 0 ? must(await host.get<Siblings>('/v1/records/resolve', query)) : {};
    const unlisted = siblings
      .map(({ version, pin }) => ({ version, value: valueOfPin(pin) }))
      .filter(({ value }) => !listed.some((one) => one.value === value));
    return ok({
      versions: [...listed, ...unlisted].map(({ version, value }) => ({ version, value })),
    });
  } catch (thrown) {
    if (!(thrown instanceof RequestError)) throw thrown;
    return { result: 'failed', code: thrown.message.split(':')[0]!, error: thrown.message };
  }
}

const digestOf = (view: View): string => hash('sha256', JSON.stringify(view));

/** Increments the counter a few times in a row, so that a watcher that is away misses dropped versions. */
async function count(round: Round, address: string): Promise<void> {
  for (let turns = round.random.pick([1, 1, COUNTER_KEEP + 1]); turns > 0; turns--) {
    const seen = await round.waitAtMost(PATIENCE_MS, read(round, round.anyHost(), address));
    if (seen?.result !== 'ok') return;
    const options = { ifVersion: seen.output.version, keep: COUNTER_KEEP };
    await writeWithRetries(round, round.anyHost(), newWrite(round, address, options));
  }
  const host = round.anyHost();
  await round.waitAtMost(
    0,
    round.recorder.record('kept-history', host.name, { address }, () => fetchView(host, address)),
  );
}

/** Returns the host whose own copy is oldest, which is usually one that is cut off. */
async function furthestBehind(round: Round, address: string): Promise<Host> {
  const copies = await Promise.all(
    round.random.shuffle(round.hosts).map(async (host) => {
      const copy = await round.waitAtMost(PATIENCE_MS, fetchLatest(host, address, false));
      return { host, version: copy?.result === 'ok' ? copy.output.version : Number.MAX_VALUE };
    }),
  );
  return copies.sort((a, b) => a.version - b.version)[0]!.host;
}

/**
 * Writes a history, and compacts it in two steps. Then the host that has missed most writes offline.
 * @returns whether the history was compacted.
 */
async function growAndCompact(round: Round, address: string, length: number): Promise<boolean> {
  const { random, recorder } = round;
  let host = round.anyHost();
  async function grow(versions: number): Promise<void> {
    for (let i = 0; i < versions && (i < 2 || !round.haveFaultsEnded); i++) {
      const { result } = await write(round, host, newWrite(round, address, {}));
      if (result !== 'ok' || random.chance(0.1)) host = round.anyHost(host);
    }
  }
  const compact = (keep: number) =>
    recorder.record('compact', host.name, { address, keep }, async () =>
      mapOutput(
        await host.post<Output<'compact'>>('/v1/records/compact', {
          address: ROOT + address,
          keep,
        }),
        ({ first }) => ({ first }),
      ),
    );
  await grow(2);
  // A fault that begins now leaves its hosts with versions that the others drop.
  if (!round.haveFaultsEnded) await sleep(random.between(0, 5_000));
  await grow(length);
  await compact(Math.ceil(length / 2));
  await grow(random.pick([0, 2]));
  const { result } = await compact(random.pick([1, 2]));
  const last = newWrite(round, address, { ack: 'local' });
  await write(round, await furthestBehind(round, address), last);
  return result === 'ok';
}

/**
 * One watcher, which stays away for a while after each connection, and often changes its host.
 * @returns a function that stops it.
 */
async function watchCounter(round: Round, address: string): Promise<() => Promise<void>> {
  const { random, recorder } = round;
  let host = round.anyHost();
  let cursor = '';
  await round.eventually('a listing has a cursor', async () => {
    host = round.anyHost();
    const query = { address: ROOT + address };
    ({ cursor } = must(await host.get<{ cursor: string }>('/v1/records/discover', query)));
    return true;
  });
  const stop = new AbortController();
  const watching = (async () => {
    while (!stop.signal.aborted) {
      const leave = new AbortController();
      const timer = setTimeout(() => leave.abort(), random.between(1_000, 6_000));
      const signal = AbortSignal.any([stop.signal, leave.signal]);
      const query = { address: ROOT + address, from: cursor };
      await listen(
        host.socket,
        '/v1/records/watch',
        { query, signal },
        {
          onId: (id) => (cursor = id),
          onEvent({ data }) {
            const { version, lagged = false } = JSON.parse(data);
            if (version) recorder.observe('kept-event', host.name, { address, version, lagged });
          },
        },
      );
      clearTimeout(timer);
      await sleep(round.haveFaultsEnded ? 100 : random.between(100, 5_000));
      if (random.chance(0.5) || !round.hosts.includes(host)) host = round.anyHost();
    }
  })();
  return () => {
    stop.abort();
    return watching;
  };
}

/** Waits until the hosts agree on a history, and records their views. */
async function settle(round: Round, address: string): Promise<View | undefined> {
  let views: Outcome<View>[] = [];
  const haveAgreed = await round.eventually(`all hosts agree on ${address}`, async () => {
    views = await Promise.all(round.hosts.map((host) => fetchView(host, address)));
    return views.map(must).every((view) => isDeepStrictEqual(view, must(views[0]!)));
  });
  for (const [i, view] of views.entries()) {
    const input = { address, isFinal: true } as const;
    await round.recorder.record('kept-history', round.hosts[i]!.name, input, async () => view);
  }
  return haveAgreed ? must(views[0]!) : undefined;
}

export const compaction: Workload = async (_, data) => {
  /** The final histories of the previous round. Later faults must not change them. */
  let earlier = new Map<string, string>();

  return async (round) => {
    const counter = `kept/${round.name}/counter`;
    const addresses = [counter];
    function newHistory(length: number): Promise<boolean> {
      addresses.push(`kept/${round.name}/${round.unique('log')}`);
      return growAndCompact(round, addresses.at(-1)!, length);
    }
    // A cluster with two releases refuses to drop versions.
    let stopWatch = round.history.isMixed ? undefined : await watchCounter(round, counter);
    if (!round.history.isMixed) {
      await Promise.all([
        round.every(1_500, () => count(round, counter)),
        round.every(5_000, () => newHistory(6)),
        newHistory(Math.ceil(data.size.files / 5)),
      ]);
    }

    return async () => {
      stopWatch ??= await watchCounter(round, counter);
      await round.eventually('a history is compacted', () => newHistory(2));
      let version = 0;
      await round.eventually(`${counter} accepts a conditional write`, async () => {
        const ifVersion = must(await read(round, round.anyHost(), counter)).version;
        const request = newWrite(round, counter, { ifVersion, keep: COUNTER_KEEP });
        ({ version } = must(await write(round, round.anyHost(), request)));
        return true;
      });
      await round.eventually(`the watcher reaches the end of ${counter}`, () =>
        all(round.history, 'kept-event').some(({ input }) => input.version >= version),
      );
      await stopWatch();
      for (const [name, expected] of earlier) {
        const host = round.anyHost();
        const input = { what: 'history', name, expected } as const;
        let view: View | undefined;
        await round.eventually(`${host.name} has the history of ${name}`, async () => {
          view = must(await fetchView(host, name));
          return view.versions.length > 0;
        });
        await round.recorder.record('earlier-data', host.name, input, async () =>
          ok(view ? digestOf(view) : 'absent'),
        );
      }
      earlier = new Map();
      for (const address of addresses) {
        const view = await settle(round, address);
        if (view?.versions.length) earlier.set(address, digestOf(view));
      }
    };
  };
};
