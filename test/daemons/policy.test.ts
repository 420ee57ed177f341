/** Signing policy on real daemons: operator approval and policy programs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { bzzzPath, type Cluster, until } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { shortSessions } from '../support/short-sessions.ts';
import { startReceiver } from '../support/webhook-receiver.ts';

let cluster: Cluster;
let program: string;

interface Session {
  readonly sessionId: string;
  readonly approval?: { readonly state: string; readonly messageSize: number };
}

beforeAll(async () => {
  cluster = await sharedCluster();
  program = join(cluster.home, 'policy.sh');
  const script = '#!/bin/sh\ngrep -q 6f6b || { echo "only ok is ok" >&2; exit 1; }\n';
  writeFileSync(program, script, { mode: 0o700 });
  const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  const requestArgs = ['--threshold', '2', '--parties', '3', '--participants', participants];
  const common = [...requestArgs, '--purpose', 'payments'];
  await cluster.founder.json(['key', 'create', 'asked', ...common, '--policy', 'approve']);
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

const waiting = (i: number): Promise<Session> =>
  until(`node ${i} is asked`, async () => {
    const all = await cluster.node(i).get<Session[]>('/v1/sessions');
    return all.find(({ approval }) => approval?.state === 'waiting');
  });

describe('policy on real daemons', () => {
  it('approve: one approval, by the id prefix in the table, completes the signature', async () => {
    const response = cluster.founder.json<{ signers: string[] }>([
      ...['sign', 'asked', '--message', '100 to Ann', '--meta', 'invoice 7 & more'],
    ]);
    const { sessionId } = await waiting(1);
    const { stdout } = await cluster.node(1).cli(['session', 'ls']);
    expect(stdout).toContain(`bzzz session approve ${sessionId.slice(0, 16)}`);
    expect(stdout).toContain('for "payments"');
    const note = `requester's note, unverified: "invoice 7 & more"`;
    expect(stdout).toContain(note);
    expect((await cluster.node(1).cli(['session', 'show', sessionId])).stdout).toContain(note);
    expect(await cluster.node(1).get('/v1/overview')).toMatchObject({
      questions: expect.arrayContaining([expect.objectContaining({ meta: 'invoice 7 & more' })]),
    });
    await cluster.node(1).json(['session', 'approve', sessionId.slice(0, 16)]);
    expect((await response).signers).toEqual(
      [cluster.founder.peerId, cluster.node(1).peerId].sort(),
    );
    const audit = ['audit', '--key', 'asked', '--action', 'session.', '--limit', '2'];
    expect(await cluster.node(1).json(audit)).toMatchObject({
      rows: [
        { action: 'session.approved', key: 'asked', details: { meta: 'invoice 7 & more' } },
        { action: 'session.approve', key: 'asked' },
      ],
    });
  });

  it('deny: the requester sees the reasons and exits with 7', async () => {
    const response = cluster.founder.cli(['sign', 'asked', '--message', '100 to Ben', '--json']);
    for (const i of [1, 2]) {
      const { sessionId } = await waiting(i);
      await cluster.node(i).json(['session', 'deny', sessionId, '--reason', `Ben is off ${i}`]);
    }
    const { code, stdout } = await response;
    expect(code).toBe(7);
    const { error } = JSON.parse(stdout);
    expect(error).toMatchObject({ code: 'REFUSED_BY_POLICY', details: { rule: 'approval' } });
    expect(JSON.stringify(error.details.refused)).toContain('denied by an operator: Ben is off 2');
  });

  it('a request that times out lists the hosts that did not respond', async () => {
    const args = ['sign', 'asked', '--message', '100 to Dan', '--timeout', '2s'];
    const { code, stderr } = await cluster.founder.cli(args);
    expect(code).toBe(6);
    expect(stderr).toContain('signing timed out after 2s');
    for (const i of [1, 2]) {
      const { name } = cluster.node(i);
      expect(stderr).toMatch(new RegExp(`still waiting for approval on .*\\b${name}\\b`));
    }
  });

  it('a request survives session expiry and a host crash, and each operator decides once', async () => {
    const requester = cluster.node(2);
    await requester.kill('SIGTERM');
    requester.program = shortSessions(cluster.home, 4_000);
    await requester.start();
    await cluster.meshed();
    const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
    await requester.json([
      ...['key', 'create', 'all-of-us', '--threshold', '3', '--parties', '3'],
      ...['--participants', participants, '--policy', 'approve'],
    ]);
    const response = requester.cli([
      'sign',
      'all-of-us',
      '--message',
      '100 to Eve',
      '--timeout',
      '24h',
    ]);
    const first = await waiting(0);
    await cluster.founder.json(['session', 'approve', first.sessionId.slice(0, 16)]);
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
    await later(2);
    await cluster.founder.kill('SIGKILL');
    await cluster.founder.start();
    const sessions = await later(4);
    expect((await waiting(1)).sessionId).not.toBe(first.sessionId);
    // The first session id resolves to the current session.
    await cluster.node(1).json(['session', 'approve', first.sessionId]);
    const { code, stderr, stdout } = await response;
    expect(code, stderr).toBe(0);
    expect(stderr).toMatch(
      /^waiting for approval from .*; approvers run: bzzz session approve [0-9a-f]{16}$/m,
    );
    expect(stdout).toMatch(/^signature +[0-9a-f]{128}$/m);
    expect(new Set(sessions.map(({ requestId }) => requestId)).size).toBe(1);
    await until('one line for it, which is completed', async () => {
      const { stdout } = await cluster.founder.cli(['session', 'ls']);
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
