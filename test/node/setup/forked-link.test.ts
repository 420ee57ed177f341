/** A real node withholds its link while another member has a different branch of the roster. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { initNode } from '../../../src/storage/setup.ts';
import { startHost } from '../../budget/world.ts';
import { ada, ben, epoch } from '../../roster/support.ts';
import { bzzzPath, run } from '../../support/cluster.ts';
import { steadyClock } from '../../support/steady-clock.ts';

it('prints no link during a fork, unless only the equivocator has the other branch', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'bzzz-link-'));
  const admins = [{ name: 'ada', sshKeys: [`SHA256:${'A'.repeat(43)}`] }];
  await initNode(dir, 'lab', 'attic', undefined, { admins });
  const host = await startHost(dir, 'attic', steadyClock);
  onTestFinished(() => host.stop().then(() => rm(dir, { recursive: true })));
  const linkWith = ({ peerId: peer }: typeof ada) => {
    const fork = { epoch: epoch(2), peer, equivocators: [ada.peerId], rollback: undefined };
    vi.spyOn(host.node.roster, 'fork', 'get').mockReturnValue(fork);
    return run(bzzzPath, ['access', 'link'], { env: { HOME: dir, BZZZ_DATA_DIR: dir } });
  };
  expect((await linkWith(ada)).stdout).toContain('bzzz-link1.');
  expect(await linkWith(ben)).toMatchObject({
    stdout: '',
    stderr: expect.stringMatching(/signed both.*ROSTER_FORK/s),
  });
  expect(await host.call('GET', '/v1/access')).toMatchObject({ link: null });
}, 120_000);
