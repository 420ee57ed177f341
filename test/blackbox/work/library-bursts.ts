/**
 * Bursts of concurrent calls of one client, which the library can send together. The history has
 * each call, so the checks of files and signatures apply to them.
 */
import { RemoteClient } from '../harness/remote-client.ts';
import {
  LIBRARY,
  mapOutput,
  must,
  type Outcome,
  ok,
  type SignRequest,
  type WriteRequest,
} from '../history.ts';
import type { Round, Workload } from '../round.ts';
import { newWrite, pinOf, ROOT } from './file-client.ts';
import { exportKey, SIGN_TIMEOUT_MS, type Signed, Signer } from './signatures.ts';

const KEY = 'burst-guarded';
const LOGIN_FILE = 'bursts.login';
const TIMEOUT_MS = 10_000;
/** Half of them get only conditional writes. */
const FILES = 4;
const WRITERS_PER_FILE = 2;
const READERS = 12;
/** The writes of each writer in a burst. */
const STEPS = 2;
const SIGNATURES = 16;

interface Content {
  readonly version: number;
  readonly pin: string;
  readonly bytes: string;
  readonly stale: boolean;
  readonly conflicts?: number;
}

/** `NOT_FOUND` can also mean that a file's content is unreachable, or that the host cannot tell. */
const isAbsent = (outcome: Outcome<unknown>): boolean =>
  outcome.result === 'failed' &&
  outcome.code === 'NOT_FOUND' &&
  !outcome.details?.version &&
  outcome.details?.certain !== false;

/** @param needsOptions whether the library must be asked for quorums, as that of 0.7. */
function filesThrough(client: RemoteClient, round: Round, needsOptions: boolean) {
  const { recorder } = round;
  const read = (address: string) =>
    recorder.record('read', LIBRARY, { address, consistent: true }, async () => {
      const options = { timeoutMs: TIMEOUT_MS, ...(needsOptions && { consistent: true }) };
      const outcome = await client.call<Content>('get', ROOT + address, options);
      if (isAbsent(outcome))
        return ok({ version: 0, value: null, conflicts: 0, stale: false, matchesHash: true });
      return mapOutput(outcome, ({ version, pin, bytes, stale, conflicts = 0 }) => ({
        version,
        value: bytes,
        conflicts,
        stale,
        matchesHash: pinOf(bytes) === pin,
      }));
    });
  const write = (request: WriteRequest) =>
    recorder.record('write', LIBRARY, request, async () => {
      const { address, value, ifVersion } = request;
      const options = { timeoutMs: TIMEOUT_MS, ifVersion, ...(needsOptions && { ack: 'quorum' }) };
      type Written = { version: number; ack: string };
      const outcome = await client.call<Written>('put', ROOT + address, value, options);
      return mapOutput(outcome, ({ version, ack }) => ({ version, ack }));
    });
  return { read, write };
}

export const libraryBursts: Workload = async (cluster) => {
  const laptop = await cluster.laptop();
  must(await laptop.command('key', 'create', KEY, '--guard'));
  const may = `read,write,sign:${KEY}`;
  must(await laptop.command('user', 'add', 'bursts', '--may', may, '--out', LOGIN_FILE));
  const pem = await exportKey(cluster.hosts[0]!, KEY);

  return async (round) => {
    const { random } = round;
    // The manual upgrades the clients after the hosts.
    const { build } = cluster;
    const client = await RemoteClient.start(laptop, build, LOGIN_FILE);
    const { read, write } = filesThrough(client, round, build.needsOptions);
    const addresses = Array.from({ length: FILES }, (_, i) => `${round.name}/library/${i}`);
    const signer = new Signer(round, () => pem);
    const requests: SignRequest[] = [];

    const sign = (request: SignRequest) =>
      signer.record(LIBRARY, request, () =>
        client.call<Signed>('sign', KEY, request.message, { timeoutMs: SIGN_TIMEOUT_MS }),
      );

    /** A read that follows a write must not share the quorum round of one that began earlier. */
    async function writeAndRead(address: string, isConditional: boolean): Promise<boolean> {
      let condition = {};
      if (isConditional) {
        const seen = await read(address);
        if (seen.result !== 'ok') return false;
        condition = { ifVersion: seen.output.version };
      }
      const written = await write(newWrite(round, address, condition));
      return (await read(address)).result === 'ok' && written.result === 'ok';
    }

    async function useFiles(underWay: () => void): Promise<void> {
      let isWriting = true;
      const writer = async (address: string, i: number): Promise<void> => {
        for (let step = 0; step < STEPS; step++) {
          const hasSucceeded = await writeAndRead(address, i % 2 === 1);
          underWay();
          if (!hasSucceeded) return;
        }
      };
      const reader = async (): Promise<void> => {
        for (let step = 0; step < 3 * STEPS && isWriting; step++)
          await read(random.pick(addresses));
      };
      const writers = Array.from({ length: WRITERS_PER_FILE }, () => addresses.map(writer));
      const readers = Array.from({ length: READERS }, reader);
      await Promise.all(writers.flat());
      isWriting = false;
      await Promise.all(readers);
    }

    async function useKey(underWay: () => void): Promise<void> {
      const fresh = Array.from({ length: SIGNATURES }, () => ({
        key: KEY,
        message: round.unique('burst'),
      }));
      requests.push(...fresh);
      const equal = fresh.filter(() => random.chance(0.2));
      await Promise.all([...fresh, ...equal].map((request) => sign(request).then(underWay)));
    }

    await round.bursts(12_000, (underWay) => (random.chance(0.3) ? useKey : useFiles)(underWay));

    return async () => {
      await signer.readResults(requests);
      await round.eventually('the library signs, writes and reads', async () => {
        must(await sign({ key: KEY, message: round.unique('burst') }));
        return writeAndRead(`${round.name}/library/last`, false);
      });
      client.stop();
    };
  };
};
