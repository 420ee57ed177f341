/** Setup, startup and login name the real cause when another one has the same symptom. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { findSshKeys } from '../../src/auth/credentials/ssh-keys.ts';
import { RecoveryKey } from '../../src/mpc/protection/recovery-key.ts';
import { parseInvitation } from '../../src/roster/invitation.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { whyNodeIsMissing } from '../../src/storage/missing-node.ts';
import { initNode, joinNode } from '../../src/storage/setup.ts';
import { locate, missingMount } from '../../src/system/mounts.ts';
import { invitationTo } from '../cli/invitation.ts';
import { testRandom } from '../support/world.ts';

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'bzzz-state-'));
  return () => rmSync(dir, { recursive: true });
});

it.each(['shed', 'unlisted'])(
  'names both clusters when %s joins after a mistaken init',
  async (nodeName) => {
    const { recipient, passKey } = RecoveryKey.generate(testRandom('shed'));
    const recovery = [{ host: 'shed', recipient, passKey }];
    const { clusterId } = await initNode(dir, 'lab', 'shed');
    const invitation = await invitationTo('lab');
    await expect(
      joinNode(dir, invitation, undefined, { nodeName, recovery }),
    ).rejects.toMatchObject({
      message: expect.stringContaining('another cluster named lab'),
      why: expect.stringMatching(`${clusterId}.*${parseInvitation(invitation).genesis.clusterId}`),
      hint: expect.stringContaining('move the directory aside'),
    });
  },
);

it.each(['identityKey', 'genesis'] as const)(
  'does not take a host without its %s for a new one',
  async (name) => {
    expect(await whyNodeIsMissing(dir)).toBeUndefined();
    await initNode(dir, 'lab', 'shed');
    expect(await whyNodeIsMissing(dir)).toBeUndefined();
    rmSync(dataDirPaths(dir)[name]);
    expect((await whyNodeIsMissing(dir))?.text).toContain(`${dataDirPaths(dir)[name]} is missing`);
  },
);

it.skipIf(process.platform !== 'linux')('finds the disk of a path, mounted or not', async () => {
  const fstab = join(dir, 'fstab');
  writeFileSync(fstab, `#old ${dir} ext4\nproc /proc proc\nLABEL=b\t${dir}/my\\040disk/ ext4\n`);
  expect((await whyNodeIsMissing(`${dir}/my disk/bzzz`, fstab))?.text).toMatch(
    /not mounted at .*my disk$/,
  );
  expect(await missingMount(`${dir}/my disk2`, fstab)).toBeUndefined();
  expect(await missingMount('/proc/new', fstab)).toBeUndefined();
  writeFileSync(fstab, `a ${dir} ext4\nb ${dir}/b ext4\n`);
  expect(await missingMount(`${dir}/b/file`, fstab)).toBe(`${dir}/b`);
  symlinkSync('/proc', join(dir, 'link'));
  expect((await locate(join(dir, 'link/new/dir'))).mountPoint).toBe('/proc');
});

it('says why SSH keys could not be used for a login', async () => {
  mkdirSync(join(dir, '.ssh'));
  symlinkSync('loop', join(dir, '.ssh/loop'));
  const skipped: string[] = [];
  await findSshKeys({ HOME: dir, SSH_AUTH_SOCK: join(dir, 'gone') }, {}, (why) =>
    skipped.push(why),
  );
  expect(skipped.join()).toMatch(/gone does not respond.*cannot read .*ELOOP/);
});
