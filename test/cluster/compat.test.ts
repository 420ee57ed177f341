/** Opens the data directories of every recorded release (test/compat) and checks their contents. */
import { join } from 'node:path';
import { describe } from 'vitest';
import { COMPAT_DIR, recordedReleases, recordingOf } from '../../scripts/release/recordings.ts';
import { testArchive } from '../support/archive-checks.ts';

/** The recording of 0.4.0 is in compat-suites.test.ts. Its second archive is below. */
const RELEASES = recordedReleases().filter(({ version }) => version !== '0.4.0');

describe.each(RELEASES)('data of release $version', ({ commit }) => {
  testArchive(recordingOf(commit).data);
});

describe('changed keys of release 0.1.0, and a passphrase file with a byte order mark', () => {
  testArchive(join(COMPAT_DIR, 'data-d395cbd-changed-keys.tar.gz'), { hasBackup: false });
});

describe('users, managed CAs and a snapshot of release 0.4.0', () => {
  testArchive(join(COMPAT_DIR, 'data-deb4b5b4-users.tar.gz'));
});

describe('guarded keys, a login file and a snapshot of release 0.5.0', () => {
  testArchive(join(COMPAT_DIR, 'data-bd4eb8bb-guarded.tar.gz'), { hasBackup: false });
});
