/**
 * The executors for each kind of background job. The subject is the job's argument. A job may run
 * twice, so executors must be idempotent. The one exception is a `refresh` job that names no epoch
 * (the version number of a key's shares): if it runs twice, it refreshes the key twice.
 *
 * | kind    | subject          | action                                                        |
 * | ------- | ---------------- | ------------------------------------------------------------- |
 * | repair  | an address       | read the record and write it back; for large content, also    |
 * |         |                  | send missing blocks to the hosts that should store them       |
 * | repair  | holders:PEER,... | make every member repair the replicas of its records          |
 * | index   | key name or id   | repair the DHT record of the key's public data (certificate)  |
 * | refresh | key or key@epoch | replace all shares of the key with new ones (refreshes.ts)    |
 * @module
 */
import { counted } from '../../base/counted.ts';
import { unlessAborted } from '../../base/pause.ts';
import type { Executors } from '../../election/jobs/ports.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { Records } from '../records/records.ts';
import { refreshByJob } from './refreshes.ts';
import { Repairs } from './repairs.ts';

/**
 * `party` (the threshold-signing service) and `repairs` are getters, because they may not exist yet
 * when the executors are created.
 */
export function executorsOf(
  records: Pick<Records, 'resolver'>,
  party: () => Party,
  repairs: () => Repairs,
): Executors {
  const runRepair = async (address: string): Promise<string> => {
    if (Repairs.listsHosts(address)) return repairs().run(address);
    const { ack, holders } = await records.resolver.repair(address);
    return `${ack}: ${counted(holders.length, 'holder')}`;
  };
  // A repair ends only when the record store stops. A shutdown stops the jobs before that, and must
  // not wait for them. A repair whose job timed out may thus overlap its retry, which is harmless.
  const repair = (address: string, signal: AbortSignal): Promise<string> =>
    unlessAborted(signal, runRepair(address));
  const refresh = (subject: string, signal: AbortSignal): Promise<string> =>
    refreshByJob(subject, party(), signal);
  return { repair, refresh, index: (name, signal) => repair(party().key(name).address, signal) };
}
