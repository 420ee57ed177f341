/** Signing policy on real daemons: timeouts and policy programs. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { bzzzPath, type Cluster, until } from '../support/cluster.ts';
import { whileFrozen } from '../support/frozen.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { shortSessions } from '../support/short-sessions.ts';
import { startReceiver } from '../support/webhook-receiver.ts';

let cluster: Cluster;
let program: string;

beforeAll(async () => {
  cluster = await sharedCluster();
  program = join(cluster.home, 'policy.sh');
  const script = '#!/bin/sh\ngrep -q 6f6b || { echo "only ok is ok" >&2; exit 1; }\n';
  writeFileSync(program, script, { mode: 0o700 });
  const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  const requestArgs = ['--threshold', '2', '--parties', '3', '--participants', participants];
  const common = [...requestArgs, '--purpose', 'payments'];
  await cluster.founder.json(['key', 'create', 'asked', ...common]);
  await cluster.founder.json(['key', 'create', 'judged', ...common, '--max-message', '16']);
});
/** Remove the policy program and the webhook, because other test files share this daemon. */
afterAll(async () => {
  const policyHost = cluster.node(1);
  policyHost.setEnv({
    BZZZ_POLICY_PROGRAM: undefined,
    BZZZ_NOTIFY_URL: undefined,
    BZZZ_NOTIFY_DELAY: undefined,
  });
  await policyHost.kill('SIGTERM');
});

describe('policy on real daemons', () => {
  it('a request that times out lists the hosts that did not respond', async () => {
    const args = ['sign', 'asked', '--message', '100 to Dan', '--timeout', '2s'];
    const { code, stderr } = await whileFrozen([cluster.node(1), cluster.node(2)], () =>
      cluster.founder.cli(args),
    );
    expect(code).toBe(6);
    expect(stderr).toContain('signing timed out after 2s');
    for (const i of [1, 2]) {
      const { name } = cluster.node(i);
      expect(stderr).toMatch(new RegExp(`no response from .*\\b${name}\\b`));
    }
  });

  it('a request survives session expiry and a host crash', async () => {
    const requester = cluster.node(2);
    await requester.kill('SIGTERM');
    requester.program = shortSessions(cluster.home, 4_000);
    await requester.start();
    await cluster.meshed();
    const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
    await requester.json([
      ...['key', 'create', 'all-of-us', '--threshold', '3', '--parties', '3'],
      ...['--participants', participants],
    ]);
    await cluster.founder.kill('SIGSTOP');
    const response = requester.cli([
      'sign',
      'all-of-us',
      '--message',
      '100 to Eve',
      '--timeout',
      '24h',
    ]);
    const endedEarly = async (): Promise<never> => {
      throw new Error(`the request ended early: ${(await response).stderr}`);
    };
    const later = (count: number) =>
      Promise.race([
        endedEarly(),
        until(`session ${count}`, async () => {
          const all = await requester.get<SessionResponse[]>('/v1/sessions');
          const own = all.filter(({ key, kind }) => key === 'all-of-us' && kind === 'sign');
          return own.length >= count && own;
        }),
      ]);
    const sessions = await later(2);
    await cluster.founder.kill('SIGKILL');
    await cluster.founder.start();
    const { code, stderr, stdout } = await response;
    expect(code, stderr).toBe(0);
    expect(stdout).toMatch(/^signature +[0-9a-f]{128}$/m);
    expect(new Set(sessions.map(({ requestId }) => requestId)).size).toBe(1);
    await until('one line for it, which is completed', async () => {
      const { stdout } = await requester.cli(['session', 'ls']);
      const lines = stdout.split('\n').filter((line) => / all-of-us +sign /.test(line));
      return lines.length === 1 && / completed /.test(lines[0] ?? '');
    });
    await requester.kill('SIGTERM');
    requester.program = bzzzPath;
    await requester.start();
  });

  it('a policy program denies for its own holder only, and an oversized message is never sent', async () => {
    const policyHost = cluster.node(1);
    await policyHost.kill('SIGTERM');
    const receiver = await startReceiver();
    onTestFinished(receiver.close);
    policyHost.setEnv({
      BZZZ_POLICY_PROGRAM: program,
      BZZZ_NOTIFY_URL: receiver.url,
      BZZZ_NOTIFY_DELAY: '1s',
    });
    await policyHost.start();
    await cluster.meshed();
    const sign = (text: string) =>
      cluster.founder.json<{ signers: string[] }>(['sign', 'judged', '--message', text]);
    const without = [cluster.founder.peerId, cluster.node(2).peerId].sort();
    expect((await sign('not so good')).signers).toEqual(without);
    expect((await sign('ok')).signers).toHaveLength(2);
    const { code, stderr } = await cluster.founder.cli([
      ...['sign', 'judged', '--message', 'x'.repeat(17)],
    ]);
    expect([code, stderr]).toEqual([7, expect.stringContaining('exceeds the 16-byte limit')]);
    // A failed copy leaves an empty file, which a shell would run with exit code 0.
    writeFileSync(program, '');
    const refused = await policyHost.cli(['sign', 'judged', '--message', 'ok, but empty']);
    expect([refused.code, refused.stderr]).toEqual([7, expect.stringContaining('is empty')]);
    const withWarning = expect.arrayContaining([expect.objectContaining({ id: 'policy-program' })]);
    expect(await policyHost.get('/v1/status')).toMatchObject({
      warnings: expect.arrayContaining([expect.stringContaining(`${program} is empty`)]),
      warningDetails: withWarning,
    });
    expect(await policyHost.get('/v1/overview')).toMatchObject({ warnings: withWarning });
    expect(await policyHost.get('/v1/doctor')).toMatchObject({ findings: withWarning });
    const sent = (event: string) =>
      until(event, () => receiver.bodies.find((body) => body.event === event));
    const report = { sender: policyHost.name, warnings: withWarning };
    expect(await sent('warning.raised')).toMatchObject(report);
    writeFileSync(program, '#!/bin/sh\nexit 0\n');
    expect(await sent('warning.cleared')).toMatchObject(report);
  });
});
