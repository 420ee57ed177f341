/**
 * The work behind each kind of job that the leader gives to this node. The job service calls these
 * functions, perhaps twice for one job, so each must be idempotent. Only a refresh without an epoch
 * is not: it makes one more refresh.
 *
 * | kind    | subject             | effect                                                     |
 * | ------- | ------------------- | ---------------------------------------------------------- |
 * | repair  | an address          | reads the record there and writes it again; large content: |
 * |         |                     | the list, and holders that lack pieces get them            |
 * | repair  | holders:PEER,...    | every member repairs the copies of its records             |
 * | index   | name or id of a key | repairs the record of the key's certificate                |
 * | refresh | key, key@epoch      | new shares for the key's holders, see refreshes.ts         |
 * @module
 */
import { counted } from '../../base/counted.ts';
import type { Executors } from '../../election/jobs/ports.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { Records } from '../records/records.ts';
import { refreshByJob } from './refreshes.ts';
import { Repairs } from './repairs.ts';

/** @param party, repairs created after the job service, and available before the first job. */
export function executorsOf(
  records: Pick<Records, 'resolver'>,
  party: () => Party,
  repairs: () => Repairs,
): Executors {
  const repair = async (address: string): Promise<string> => {
    if (Repairs.isAbout(address)) return repairs().run(address);
    const { ack, holders } = await records.resolver.repair(address);
    return `${ack}: ${counted(holders.length, 'holder')}`;
  };
  const refresh = (subject: string, signal: AbortSignal): Promise<string> =>
    refreshByJob(subject, party(), signal);
  return { repair, refresh, index: (name) => repair(party().key(name).address) };
}
