/** `sessions.key_max_age` on a running daemon. test/mpc/service/max-age.test.ts has the protocol. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { run, until } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { lacksSsh } from '../support/sshd.ts';

it.skipIf(lacksSsh())('an overdue key signs neither by command nor by ssh-agent', async () => {
  const cluster = await sharedCluster();
  const host = cluster.founder;
  const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  await host.json([
    ...'key create aged --threshold 2 --parties 3 --allow ssh --participants'.split(' '),
    participants,
  ]);
  const publicKey = join(cluster.home, 'aged.pub');
  await host.cli(['key', 'export', 'aged', '--format', 'ssh', '--out', publicKey]);
  const { socket } = await host.json<{ socket: string }>(['agent']);
  const signByAgent = (input: string) =>
    run('ssh-keygen', ['-Y', 'sign', '-n', 'file', '-f', publicKey], {
      env: { SSH_AUTH_SOCK: socket },
      input,
    });
  expect((await signByAgent('before')).code).toBe(0);

  onTestFinished(async () => void (await host.cli(['config', 'unset', 'sessions.key_max_age'])));
  await host.json(['config', 'set', 'sessions.key_max_age', '1s']);
  await until('the key is overdue', async () => {
    const { validity } = await host.get<{ validity: string }>('/v1/keys/aged');
    return validity === 'expired';
  });
  const refused = await host.cli(['sign', 'aged', '--message', 'late']);
  expect(refused.code).toBe(7);
  expect(refused.stderr).toMatch(/key aged is overdue.*`bzzz key refresh aged`/s);
  expect((await signByAgent('late')).code).not.toBe(0);
  const { warnings } = await host.get<{ warnings: string[] }>('/v1/status');
  expect(warnings.join('\n')).toContain('is overdue for a refresh and cannot sign on this host');
  const top = await host.cli(['top', '--once', '--find', 'aged']);
  expect(top.stdout).toMatch(/^aged +cannot sign on this host: refresh overdue/m);
  const early = await host.cli(['config', 'set', 'sessions.key_refresh', '1h']);
  expect(early.stderr).toContain('keys would stop signing before they are refreshed');

  await host.json(['config', 'unset', 'sessions.key_max_age']);
  expect((await signByAgent('after')).code).toBe(0);
});
