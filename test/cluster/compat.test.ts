/** Opens the data directories of every recorded release (test/compat) and checks their contents. */
import { join } from 'node:path';
import { describe } from 'vitest';
import { COMPAT_DIR, recordedReleases, recordingOf } from '../../scripts/release/recordings.ts';
import { testArchive } from '../support/archive-checks.ts';

/** The recordings of 0.4.0 and 0.6.0 are in compat-suites.test.ts. */
const RELEASES = recordedReleases().filter(({ version }) => !['0.4.0', '0.6.0'].includes(version));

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

describe('a cluster of release 0.7.0 that has no users and was never hardened', () => {
  testArchive(join(COMPAT_DIR, 'data-d3f29040.tar.gz'), {
    backup: ['host1.backup', 'backup.pass'],
    approved: ['asked'],
    moreScripts: [
      {
        host: 1,
        script: `bzzz cert revoke --ca tls --crl today.crl --create
          serial=$(openssl x509 -in wiki.crt -noout -serial)
          openssl crl -in today.crl -noout -text | grep "\${serial#serial=}"`,
      },
      { host: 0, script: 'bzzz --token-file ci.token sign sol --message kept' },
    ],
  });
});
