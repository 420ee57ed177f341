/** The archive that compat.test.ts leaves to the release tier. That of 0.5.0 has the same suites. */
import { describe } from 'vitest';
import { recordingOf } from '../../scripts/release/recordings.ts';
import { testArchive } from '../support/archive-checks.ts';
import { commitOf } from '../support/old-release.ts';

describe('a key of every suite from release 0.4.0', () => {
  testArchive(recordingOf(commitOf('0.4.0')).data);
});
