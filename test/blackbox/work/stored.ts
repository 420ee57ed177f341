/**
 * Reads the registers of the initial data, and tries to take its locks a second time. Unlike the
 * addresses of other workloads, these reach a new host only with the transfer of the whole store.
 */
import type { Operation } from '../history.ts';
import type { Workload } from '../round.ts';
import { newWrite, read, write } from './file-client.ts';

/** A paused host must not hold up the requests to the others. */
const PATIENCE_MS = 200;

export const stored: Workload = async (_, data) => async (round) => {
  const known = new Set<readonly Operation[]>();
  await round.every(300, () => {
    const attempts = round.random.pick(data.registers);
    // The checks need the original write in the round's history.
    if (!known.has(attempts)) round.recorder.operations.push(...attempts);
    known.add(attempts);
    const { address, ifVersion } = attempts[0]!.input;
    const host = round.anyHost();
    const request: Promise<unknown> =
      ifVersion === undefined
        ? read(round, host, address)
        : write(round, host, newWrite(round, address, { ifVersion }));
    return round.waitAtMost(PATIENCE_MS, request);
  });
  return async () => {};
};
