/** The daemon and `doctor` report a damaged write-ahead log, and both printed remedies work. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { fileLike, flip } from '../storage/damage/files.ts';
import { backUp } from '../support/backups.ts';
import { Cluster } from '../support/cluster.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(1);
});
afterAll(() => cluster.stop());

it('refuses to start until the host is salvaged or restored', async () => {
  const host = cluster.founder;
  const pass = join(host.home, 'pass');
  const backup = [join(host.home, 'backup'), '--passphrase-file', pass];
  writeFileSync(pass, 'five random words are better\n', { mode: 0o600 });
  await backUp(host, join(host.home, 'backup'), pass);
  for (const remedy of [['salvage'], ['restore', ...backup, '--force']]) {
    expect((await host.cli(['salvage'])).stderr).toContain('locked by another process');
    await host.kill();
    const log = fileLike(join(host.dataDir, 'db'), /\.log$/);
    flip(log, 160);
    expect((await host.cli(['doctor'])).stdout).toContain(log);
    host.spawn();
    await host.ended();
    expect(await host.log()).toContain(`${log} is corrupt`);
    expect(await host.json(remedy)).toMatchObject({ peerId: host.peerId });
    expect((await host.cli(['doctor'])).stdout).not.toContain('corrupt');
    await host.start();
  }
});
