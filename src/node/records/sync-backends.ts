/**
 * Writes a new version of an address's content on behalf of an operator. The selected backend of
 * the component `sync` (replication) decides how many members must have stored the write:
 *
 * | backend | the call returns | other members receive the write |
 * | --- | --- | --- |
 * | mock | once this host has it | after a switch to another backend |
 * | real | once a majority has it; otherwise it fails | immediately |
 * | hybrid | once a majority, or all that respond, have it | immediately, or when they return |
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { PutOutcome } from '../../dht/store.ts';
import type { VersionPutOptions } from '../../ucxl/versions/versions.ts';
import type { MemberBackends } from './member-backends.ts';

/**
 * @param at the address without a version selector.
 * @param write performs the write, with the options that the backend requires.
 * @throws NO_QUORUM, before writing anything, if `real` reaches too few members; the errors of
 * `write`.
 */
export function writeVersion<T extends Pick<PutOutcome, 'ack'>>(
  backends: MemberBackends,
  at: string,
  options: VersionPutOptions,
  write: (options: VersionPutOptions) => Promise<T>,
): Promise<T> {
  return backends.serve(
    at,
    async (backend) => {
      const chosen = { ...options, isReplicated: backend !== 'mock' };
      const isChosen = options.require !== undefined || options.optimistic === true;
      if (backend !== 'real' || isChosen) return write(chosen);
      if (!backends.hasMajority) throw noMajorityError(backends, at);
      return write({ ...chosen, require: 'quorum' });
    },
    ({ ack }) => ack === 'local',
  );
}

const noMajorityError = ({ connectivity }: MemberBackends, at: string): BzzzError =>
  new BzzzError('NO_QUORUM', `cannot write to ${at}: ${connectivity}`, {
    why: 'the sync backend is dht (BZZZ_SYNC_BACKEND), which requires a majority of the hosts',
    hint: 'use `--ack local` to write to this host now and replicate later',
  });
