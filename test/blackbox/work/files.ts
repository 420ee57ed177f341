/** Workloads that write, read and watch files. Each round has its own addresses. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { watchComplete } from '../checks/watches.ts';
import type { Host } from '../harness/host.ts';
import { listen } from '../harness/http.ts';
import { pollFor } from '../harness/poll.ts';
import { all, type Input, mapOutput, must, type WriteRequest } from '../history.ts';
import type { Round, Workload } from '../round.ts';
import {
  fetchLatest,
  fetchVersions,
  list,
  newWrite,
  PATIENCE_MS,
  pinOf,
  ROOT,
  read,
  valueOfPin,
  write,
  writesByAddress,
  writeWithRetries,
} from './file-client.ts';

const BURST_WRITERS = 16;
const PROBE_WRITE_MS = 8_000;
const WATCH_DELAY_MS = 20_000;

const sometimesDelete = (round: Round): Partial<WriteRequest> =>
  round.random.chance(0.1) ? { value: null } : {};

/** Reads on one host, and writes on one or, for contention, two at once. */
async function compareAndSwap(round: Round, address: string): Promise<void> {
  const { random } = round;
  const ask = () => read(round, round.anyHost(), address);
  const seen = (await round.waitAtMost(PATIENCE_MS, ask())) ?? (await ask());
  if (seen.result !== 'ok') return;
  const ifVersion = seen.output.version;
  const hosts = random.shuffle(round.hosts).slice(0, random.pick([1, 1, 2]));
  await Promise.all(
    hosts.map((host) =>
      writeWithRetries(
        round,
        host,
        newWrite(round, address, { ifVersion, ...sometimesDelete(round) }),
      ),
    ),
  );
}

/** Clients that write the files of a directory, and then read or list them on a random host. */
function clients(
  group: string,
  meanMs: number,
  act: (round: Round, address: string) => Promise<unknown>,
  consistent = true,
): Workload {
  return async () => async (round) => {
    const directory = `${round.name}/${group}`;
    const addresses = [`${directory}/1`, `${directory}/2`];
    await round.every(meanMs, async () => {
      const address = round.random.pick(addresses);
      await act(round, address);
      const host = round.anyHost();
      const request: Promise<unknown> =
        consistent && round.random.chance(0.3)
          ? list(round, host, directory, addresses)
          : read(round, host, address, consistent);
      await round.waitAtMost(0, request);
    });
    // On a busy machine, every read of a short round can hit a fault.
    return async () => {
      await round.eventually(`${directory} can be read`, async () => {
        must(await read(round, round.anyHost(), addresses[0]!, consistent));
        if (consistent) await list(round, round.anyHost(), directory, addresses);
        return true;
      });
    };
  };
}

export const conditional = clients('conditional', 1_500, compareAndSwap);

export const quorum = clients('quorum', 1_200, (round, address) => {
  const request = newWrite(round, address, sometimesDelete(round));
  return writeWithRetries(round, round.anyHost(), request);
});

export const offline = clients(
  'offline',
  3_500,
  (round, address) => {
    const ack = round.random.pick([{ ack: 'local' }, { ack: 'local' }, { ack: 'one' }] as const);
    const request = newWrite(round, address, { ...ack, ...sometimesDelete(round) });
    return writeWithRetries(round, round.anyHost(), request);
  },
  false,
);

export const mixed = clients('mixed', 2_500, (round, address) => {
  if (round.random.chance(0.6)) return compareAndSwap(round, address);
  const request = newWrite(round, address, {});
  return round.waitAtMost(PATIENCE_MS, write(round, round.anyHost(), request));
});

/** Two hosts write a new address at once without a quorum, and nobody resolves the conflict. */
export const conflicts: Workload = async () => async (round) => {
  await round.every(20_000, () => {
    const address = `${round.name}/${round.unique('conflict')}`;
    const hosts = round.random.shuffle(round.hosts).slice(0, 2);
    return Promise.all(
      hosts.map((host) => write(round, host, newWrite(round, address, { ack: 'local' }))),
    );
  });
  return async () => {};
};

/** Purges a file with two contents, of which another file also has the second. */
export const purges: Workload = async () => async (round) => {
  const contents: { address: string; value: string; isKept: boolean }[] = [];
  const purge = async (): Promise<boolean> => {
    const host = round.anyHost();
    const address = `${round.name}/${round.unique('purge')}`;
    const secret = newWrite(round, address, {});
    const shared = newWrite(round, address, {});
    const copy = newWrite(round, `${address}-copy`, { value: shared.value });
    for (const request of [secret, shared, copy]) {
      if ((await write(round, host, request)).result !== 'ok') return false;
    }
    const { result } = await round.recorder.record('purge', host.name, { address }, async () =>
      mapOutput(
        await host.post<{ version: number }>('/v1/records/purge', { address: ROOT + address }),
        ({ version }) => ({ version }),
      ),
    );
    if (result !== 'ok') return false;
    await write(round, host, secret);
    contents.push(
      { address, value: secret.key, isKept: false },
      { address: copy.address, value: shared.key, isKept: true },
    );
    return true;
  };
  await round.every(25_000, purge);
  await round.eventually('a file is purged', purge);
  return async () => {
    for (const { address, value, isKept } of contents) {
      for (const host of round.hosts) {
        let isReadable = false;
        await round.eventually(`${host.name} ${isKept ? 'keeps' : 'erases'} ${value}`, async () => {
          isReadable =
            must(await fetchLatest(host, `*=${pinOf(value)}/${address}`, false)).value === value;
          return isReadable === isKept;
        });
        round.recorder.observe('final-content', host.name, { address, value, isReadable });
      }
    }
  };
};

/** One watcher per host, which resumes after faults and also disconnects by itself. */
export const watches: Workload = async () => async (round) => {
  const cursors = new Map<Host, string>();
  const connections = new Map<Host, number>();
  const stop = round.keepRunning(async (host, stopped) => {
    const cursor = cursors.get(host);
    const disconnect = new AbortController();
    const timer = setTimeout(() => disconnect.abort(), round.random.between(5_000, 20_000));
    connections.set(host, (connections.get(host) ?? 0) + 1);
    const request = {
      query: { address: `${ROOT}${round.name}/**` },
      headers: cursor === undefined ? {} : { 'last-event-id': cursor },
      signal: AbortSignal.any([stopped, disconnect.signal]),
    };
    await listen(host.socket, '/v1/records/watch', request, {
      onId: (id) => cursors.set(host, id),
      onEvent({ event = '', data }) {
        const { address = '', version = 0, pin = null, writeId } = JSON.parse(data);
        const input = {
          address: address.slice(ROOT.length),
          event,
          version,
          value: valueOfPin(pin),
          writeId,
        };
        round.recorder.observe('watch-event', host.name, input);
      },
    });
    clearTimeout(timer);
  });
  await round.recorder.record('recovery', 'all', { goal: 'the watches start' }, () =>
    pollFor(WATCH_DELAY_MS, () => cursors.size === round.hosts.length),
  );
  return async () => {
    for (const [host, count] of connections) {
      round.recorder.observe('watch-end', host.name, { connections: count });
    }
    // The check reports any event that is still missing after this wait.
    await pollFor(WATCH_DELAY_MS, () => [...watchComplete(round.history)].length === 0);
    await stop();
  };
};

/** Kills a host under many conditional writers. Other hosts then continue at their addresses. */
export async function crashUnderWriters(
  round: Round,
  victim: Host,
  crash: () => Promise<unknown>,
): Promise<void> {
  const { random } = round;
  const busy = Promise.withResolvers<void>();
  let remaining = random.between(1, 2.5) * BURST_WRITERS;
  const writers = Array.from({ length: BURST_WRITERS }, async (_, i) => {
    const address = `${round.name}/${round.unique('burst')}`;
    // Staggered writers are in different phases at the moment of the crash.
    await sleep(i * 8);
    for (let ifVersion = 0; ; ifVersion++) {
      const request = newWrite(round, address, { ifVersion });
      if ((await write(round, victim, request)).result !== 'ok') return request;
      if (--remaining <= 0) busy.resolve();
    }
  });
  // An overloaded host serves the newest requests first, so other clients would starve the writers.
  await round.withoutClients(async () => {
    await Promise.race([busy.promise, Promise.all(writers), sleep(25_000)]);
    await sleep(random.between(0, 40));
    await crash();
  });
  const successors = writers.map(async (writer) => {
    const interrupted = await writer;
    const host = round.anyHost(victim);
    await sleep(700);
    if (random.chance(0.15)) await write(round, host, interrupted);
    for (let attempt = 0; attempt < 5; attempt++) {
      if ((await advance(round, host, interrupted.address)) === 'ok') break;
      await sleep(500 * 2 ** attempt);
    }
    if (random.chance(0.15)) await write(round, host, interrupted);
  });
  await round.waitAtMost(25_000, Promise.all(successors));
}

/**
 * Creates a file before a pause.
 * @returns a function to call during the pause. It replaces the file through `writer`, and then
 * sends reads that wait in the sockets of the paused hosts.
 */
export async function preparePauseProbe(
  round: Round,
  paused: readonly Host[],
  writer: Host,
): Promise<() => Promise<void>> {
  const address = `${round.name}/${round.unique('pause')}`;
  const writeOn = (host: Host) =>
    round.waitAtMost(PROBE_WRITE_MS, write(round, host, newWrite(round, address, {})));
  const consistent = round.random.chance(0.7);
  await writeOn(paused[0]!);
  return async () => {
    if ((await writeOn(writer))?.result !== 'ok') return;
    for (const host of paused) {
      const input = { address, consistent, isHostPaused: true } as const;
      await round.waitAtMost(
        100,
        round.recorder.record('read', host.name, input, () =>
          fetchLatest(host, address, consistent),
        ),
      );
    }
  };
}

/** Replaces the latest version conditionally. @returns `ok` or an error code. */
async function advance(round: Round, host: Host, address: string): Promise<string> {
  const seen = await read(round, host, address);
  if (seen.result !== 'ok') return seen.code;
  const outcome = await write(
    round,
    host,
    newWrite(round, address, { ifVersion: seen.output.version }),
  );
  return outcome.result === 'ok' ? 'ok' : outcome.code;
}

/** Checks that the round's addresses accept writes again, and records every host's final view. */
export async function settleFiles(round: Round): Promise<void> {
  for (const [address, requests] of writesByAddress(round)) {
    if (requests.every(({ ifVersion }) => ifVersion !== undefined)) {
      // Waiting does not cure a repeated CONFLICT. The checks decide whether it was justified.
      let refusals = 0;
      await round.eventually(`${address} accepts a conditional write`, async () => {
        const code = await advance(round, round.anyHost(), address);
        return code === 'ok' || (code === 'CONFLICT' && ++refusals === 3);
      });
    } else if (requests.some(({ ack }) => ack === undefined) && !address.includes('/purge-')) {
      await round.eventually(`${address} accepts a write`, async () => {
        return (await write(round, round.anyHost(), newWrite(round, address, {}))).result === 'ok';
      });
    }
    let views: Input<'final-file'>[] = [];
    await round.eventually(`all hosts agree on ${address}`, async () => {
      views = await Promise.all(
        round.hosts.map(async (host) => {
          const versions = await fetchVersions(host, address);
          const { version, value, conflicts } = must(await fetchLatest(host, address, false));
          return { address, versions, latest: { version, value, conflicts } };
        }),
      );
      return views.every((view) => isDeepStrictEqual(view, views[0]));
    });
    for (const [i, view] of views.entries()) {
      round.recorder.observe('final-file', round.hosts[i]!.name, view);
    }
  }
}

/** Reads some files of the previous round again, which have since been through more faults. */
export async function revisitFiles(round: Round, previous: Round): Promise<void> {
  const sample = round.random.shuffle(all(previous.history, 'final-file')).slice(0, 12);
  for (const { host: name, input } of sample) {
    const { address, latest: before } = input;
    const same = round.hosts.find((one) => one.name === name);
    const host = same ?? round.anyHost();
    await round.eventually(`${host.name} reads ${address}`, async () => {
      const now = must(await fetchLatest(host, address, same === undefined));
      round.recorder.observe('earlier-file', host.name, { address, before, now });
      return true;
    });
  }
}
