/** The leader schedules a refresh of each key whose shares are older than `BZZZ_KEY_REFRESH`. */
import { expect, it, onTestFinished } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { untilActive } from '../support/active-key.ts';
import { Cluster, until } from '../support/cluster.ts';

it('an old key is refreshed automatically, as configured on the leader', async () => {
  const cluster = await Cluster.start(2);
  onTestFinished(() => cluster.stop());
  const { founder } = cluster;
  const create = ['key', 'create', 'weekly', '--threshold', '2', '--parties', '2'];
  const key = await founder.json<KeyView>(create);
  await untilActive(cluster.nodes, 'weekly');
  // The founder is the only voter, so it leads again.
  await founder.kill('SIGTERM');
  await founder.start({ BZZZ_KEY_REFRESH: '20s' });
  const refreshed = await until('the key is refreshed', async () => {
    const shown = await founder.get<KeyView>('/v1/keys/weekly');
    return shown.epoch > 0 && shown;
  });
  expect(refreshed.publicKey).toBe(key.publicKey);
  await until('its job is done', async () => {
    const jobs = await founder.json<{ state: string; subject: string }[]>(['job', 'ls']);
    return jobs.some((job) => job.subject === `${key.keyId}@0` && job.state === 'done');
  });
});
