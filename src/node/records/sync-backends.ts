/**
 * Writes a new version of an address's content on behalf of an operator. A write requires a quorum,
 * unless the caller chooses another level or the component `sync` (replication) works offline.
 * @module
 */
import type { PutOutcome } from '../../dht/store.ts';
import type { VersionPutOptions } from '../../ucxl/versions/versions.ts';
import type { MemberBackends } from './member-backends.ts';

/**
 * @param at the address without a version selector.
 * @param write performs the write, with the options that the backend requires.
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
      return write(
        isChosen || backends.isOffline(backend) ? chosen : { ...chosen, require: 'quorum' },
      );
    },
    ({ ack }) => ack === 'local',
  );
}
