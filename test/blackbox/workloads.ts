import { CALLS } from './harness/application.ts';
import type { Workload } from './round.ts';
import { channels } from './work/channels.ts';
import { compaction } from './work/compaction.ts';
import { encryption } from './work/encryption.ts';
import * as files from './work/files.ts';
import { leader } from './work/leader.ts';
import { expiring, libraryLocks, locks } from './work/leases.ts';
import { library } from './work/library.ts';
import { libraryBursts } from './work/library-bursts.ts';
import { members } from './work/members.ts';
import { signBursts } from './work/sign-bursts.ts';
import { keys, signatures } from './work/signatures.ts';
import { stored } from './work/stored.ts';
import { users } from './work/users.ts';

interface Entry {
  readonly prepare: Workload;
  /** The rows of the report that need a success, or else the run has tested nothing. */
  readonly needs: readonly string[];
  /** It must be listening before the other clients start. */
  readonly startsFirst?: true;
}

const READS = ['read consistent', 'read listing', 'final-file'];

export const WORKLOADS: Readonly<Record<string, Entry>> = {
  watches: { prepare: files.watches, needs: ['watch-event put'], startsFirst: true },
  conditional: { prepare: files.conditional, needs: ['write conditional', ...READS] },
  quorum: { prepare: files.quorum, needs: ['write quorum', ...READS] },
  stored: { prepare: stored, needs: ['read stored'] },
  offline: { prepare: files.offline, needs: ['write offline', 'read stale', 'final-file'] },
  mixed: { prepare: files.mixed, needs: ['write conditional', ...READS] },
  conflicts: { prepare: files.conflicts, needs: ['write offline', 'final-file'] },
  purges: { prepare: files.purges, needs: ['purge', 'final-content'] },
  compaction: { prepare: compaction, needs: ['compact', 'kept-history'] },
  expiring: { prepare: expiring, needs: ['ttl-write', 'ttl-read', 'takeover value'] },
  locks: { prepare: locks, needs: ['acquire', 'takeover lock'] },
  'library-locks': { prepare: libraryLocks, needs: ['library-lock', 'takeover library lock'] },
  encryption: { prepare: encryption, needs: ['encrypt', 'decrypt'] },
  signatures: { prepare: signatures, needs: ['sign', 'final-signature', 'sessions'] },
  'sign-bursts': {
    prepare: signBursts,
    needs: ['sign burst-frost', 'sign burst-ecdsa', 'read-result', 'final-signature'],
  },
  keys: { prepare: keys, needs: ['create-key'] },
  channels: { prepare: channels, needs: ['publish', 'channel-event message'] },
  leader: { prepare: leader, needs: ['leader', 'leader-program'] },
  members: { prepare: members, needs: ['change-member admit', 'roster'] },
  users: { prepare: users, needs: ['add-user', 'user-request', 'remove-user'] },
  library: { prepare: library, needs: CALLS.map((call) => `library ${call}`) },
  'library-bursts': {
    prepare: libraryBursts,
    needs: ['library read', 'library write', 'sign burst-guarded'],
  },
};
