/** The archives that compat.test.ts leaves to the release tier. It opens others with similar data. */
import { join } from 'node:path';
import { describe } from 'vitest';
import { COMPAT_DIR, recordingOf } from '../../scripts/release/recordings.ts';
import { testArchive } from '../support/archive-checks.ts';
import { commitOf } from '../support/old-release.ts';

describe('a key of every suite from release 0.4.0', () => {
  testArchive(recordingOf(commitOf('0.4.0')).data);
});

describe('owned keys, a derived account and conditional writes of release 0.6.0', () => {
  testArchive(join(COMPAT_DIR, 'data-96b73a38-owned.tar.gz'), { hasBackup: false });
});

describe('a delegate and a compacted key history of release 0.6.0', () => {
  testArchive(recordingOf(commitOf('0.6.0')).data);
});
