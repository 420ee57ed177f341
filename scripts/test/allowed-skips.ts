/** The only tests that `.ci/run` may skip. Any other skip fails the run. */
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { hasVectors } from '../../test/support/vectors.ts';
import type { TestName } from './report.ts';

export interface AllowedSkips {
  readonly reason: string;
  /** Whether the reason is true on this machine. If not, the tests must run. */
  applies(): boolean;
  /** Maps each file to a part of the titles of its tests. */
  readonly tests: Readonly<Record<string, string>>;
}

const NOBODY = 65_534;

function isCheckoutPrivate(): boolean {
  const launcher = resolve(import.meta.dirname, '../../bin/bzzz');
  const options = { uid: NOBODY, gid: NOBODY, cwd: '/' };
  return spawnSync('/bin/sh', ['-c', 'test -x "$0"', launcher], options).status === 1;
}

export const ALLOWED_SKIPS: readonly AllowedSkips[] = [
  {
    reason: 'the public test vectors are not installed',
    applies: () => !hasVectors(),
    tests: {
      'test/threshold/vectors.test.ts': 'vectors',
      'test/mpc/keys/key-package.test.ts': "the library's snapshots",
      'test/threshold/sharing/repairing.test.ts': 'matches the test vectors',
    },
  },
  {
    reason: 'the test vectors of BIP 32, 86 and 341 are not installed',
    applies: () => !hasVectors('bips'),
    tests: { 'test/threshold/derivation.test.ts': 'the vectors of' },
  },
  {
    reason: 'this machine has no loop devices',
    applies: () => spawnSync('losetup', ['-f']).status !== 0,
    tests: { 'test/cluster/stalled-disk.test.ts': 'a leader with a frozen disk' },
  },
  {
    reason: 'other users cannot run programs from this checkout',
    applies: isCheckoutPrivate,
    tests: {
      'test/api/control-socket.test.ts': 'cannot be reached by another uid',
      'test/api/group-socket.test.ts': 'admits members of the group',
      'test/cluster/waiting.test.ts': 'creates a cluster for a member of the group',
    },
  },
];

/** Returns why a test may be skipped, or undefined if it must run. */
export function skipReason(
  { file, title }: TestName,
  allowed: readonly AllowedSkips[] = ALLOWED_SKIPS,
): string | undefined {
  return allowed.find(({ tests, applies }) => {
    const part = tests[file];
    return part !== undefined && title.includes(part) && applies();
  })?.reason;
}
