/** Release 0.3 would ignore the access list, so it must never become a host that should have one. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Cluster, until } from '../support/cluster.ts';
import { commitOf, oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { Users } from '../support/users.ts';

const RELEASE = commitOf('0.3.0');
const missing = oldReleaseMissing(RELEASE);
if (missing !== undefined) console.warn(`skipped: users and release 0.3: ${missing}`);

it.skipIf(missing)('release 0.3 cannot use an invitation or a backup with a list', async () => {
  await using cleanup = new AsyncDisposableStack();
  const old = openOldRelease(RELEASE);
  const cluster = cleanup.adopt(await Cluster.start(1), (one) => one.stop());
  const { founder, home } = cluster;
  const oldHost = async () => Object.assign(await cluster.create(), { program: old.program });
  const invite = async () =>
    (await founder.post<{ invitation: string }>('/v1/invitations')).invitation;

  const earlier = await invite();
  await Users.init(cluster, {});
  const joiner = await oldHost();
  await expect(joiner.json(['join', await invite()])).rejects.toThrow('is not supported');
  await joiner.json(['join', earlier]);

  writeFileSync(join(home, 'pass'), 'five random words are better', { mode: 0o600 });
  const backup = [join(home, 'host.backup'), '--passphrase-file', join(home, 'pass')];
  await founder.json(['backup', ...backup]);
  await founder.kill();
  const restored = await oldHost();
  await restored.json(['restore', ...backup]);
  restored.spawn();
  await restored.ended();
  await until('the reason', async () => (await restored.log()).includes('data format 3'));
});
