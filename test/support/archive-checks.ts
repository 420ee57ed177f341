/** The tests that every data archive must pass. The archive's `expected.json` drives them. */

import { createHash } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { SessionResponse as Session } from '../../src/mpc/api/responses.ts';
import { isDecryptionSuite } from '../../src/threshold/suite-names.ts';
import { changesOf } from './approvals.ts';
import { ArchivedCluster, type Expected, expectedOf, SCRIPT_PROGRAMS } from './archived-cluster.ts';
import { until } from './cluster.ts';
import { isMissing } from './signing-tools.ts';

interface Signed {
  readonly signature: string;
  readonly cached: boolean;
}

interface ArchiveOptions {
  readonly hasBackup?: boolean;
  /** The second host's backup, and the file with its passphrase. */
  readonly backup?: readonly [file: string, passphraseFile: string];
  /** Restores that host from `recorded.snap` instead. */
  readonly fromSnapshot?: boolean;
  /** Keys with the policy `approve` that `expected.json` lists only as restricted. */
  readonly approved?: readonly string[];
  readonly hardens?: boolean;
  /** Scripts to run after those of the archive. */
  readonly moreScripts?: Expected['scripts'];
}

/** Defines the tests of the archive at a path. Call it inside `describe`. */
export function testArchive(archive: string, options: ArchiveOptions = {}): void {
  const { hasBackup = true, hardens = false, approved = [], moreScripts = [] } = options;
  const [backupFile, backupPassphrase] = options.backup ?? ['n1.backup', 'pass'];
  const expected = expectedOf(archive);
  const { commands = [], content = [] } = expected;
  const restricted = (expected.restricted ?? []).filter((name) => !approved.includes(name));
  const scripts = [...(expected.scripts ?? []), ...moreScripts];
  const keys = Object.entries(expected.keys).map(([name, key]) => ({
    name,
    suite: String(key.suite),
    status: key.status ?? 'active',
    policy: key.policy ?? (approved.includes(name) ? 'approve' : 'auto'),
  }));
  const active = keys.filter(({ status }) => status === 'active');
  const unrestricted = active.filter(({ name }) => !restricted.includes(name));
  const automatic = unrestricted.filter(({ policy }) => policy === 'auto');
  const lacksPrograms = scripts.length > 0 && SCRIPT_PROGRAMS.some(isMissing);

  let kept: ArchivedCluster;
  beforeAll(async () => {
    kept = await ArchivedCluster.unpack(archive);
    await kept.start();
    if (!hardens) return;
    for (const node of kept.nodes.slice(0, 2))
      await node.json(['harden', '--yes', `${expected.roster.cluster}`]);
    await kept.untilHardened();
  });
  afterAll(() => kept?.stop());

  const verify = (name: string, message: string, signature: string) =>
    kept.node(2).cli(['verify', name, '--message', message, '--signature', signature]);

  async function signAndVerify(host: number, name: string, message: string): Promise<void> {
    const signed = await kept.node(host).json<Signed>(['sign', name, '--message', message]);
    expect(signed.cached).toBe(false);
    expect(await verify(name, message, signed.signature)).toMatchObject({ code: 0 });
  }

  it('has the roster and every key on each host', async () => {
    const { nodes } = kept;
    for (const [i, node] of nodes.entries()) {
      expect(await node.get('/v1/roster')).toMatchObject(
        hardens ? { members: expected.roster.members } : expected.roster,
      );
      for (const [name, key] of Object.entries(expected.keys)) {
        const { status, ...everywhere } = key;
        // The status was recorded on the first host. A host without a share reports `public`.
        const own = i === 0 && status !== undefined ? { status } : {};
        expect(await node.get(`/v1/keys/${name}`)).toMatchObject({ ...everywhere, ...own });
      }
    }
  });

  it('has the key, message and requester of each session', async () => {
    const { nodes } = kept;
    const lists = await Promise.all(nodes.map((node) => node.get<Session[]>('/v1/sessions')));
    const roster = JSON.stringify(expected.roster);
    for (const { name, message } of expected.signatures) {
      const messageHash = createHash('sha256').update(message).digest('hex');
      const [session] = lists
        .flat()
        .filter((one) => one.messageHash === messageHash && one.key === name);
      expect(session).toMatchObject({ kind: 'sign', key: name, state: 'completed' });
      expect(roster).toContain(session?.requester);
    }
  });

  it('verifies every signature and returns it again for the same request', async () => {
    for (const { name, message, signature, address } of expected.signatures) {
      expect(await verify(name, message, signature)).toMatchObject({ code: 0 });
      const again = await kept.node(0).json<Signed>(['sign', name, '--message', message]);
      expect(again).toMatchObject({ signature, address, cached: true });
      const resolved = await kept.node(1).json<{ size: number }>(['resolve', address]);
      expect(resolved.size).toBeGreaterThan(0);
    }
  });

  it.each(content)('has the content with the hash $sha256', async ({ address, sha256 }) => {
    const hash = createHash('sha256');
    const octets = kept.node(2).control(60_000).octets('GET', '/v1/records/content', {
      query: { address },
    });
    for await (const part of octets) hash.update(part);
    expect(hash.digest('hex')).toBe(sha256);
  });

  for (const { host, args, code = 0, sha256, contains = [] } of commands) {
    it(`gives the recorded result on host ${host}: bzzz ${args.join(' ')}`, async () => {
      const ran = await kept.node(host).cli(args.map((arg) => arg.replace('{root}', kept.home)));
      expect(ran.code, ran.stderr).toBe(code);
      if (sha256 !== undefined) {
        expect(createHash('sha256').update(ran.stdout).digest('hex')).toBe(sha256);
      }
      for (const text of contains) expect(ran.stdout).toContain(text);
    });
  }

  // These archives have a CA whose certificate and list are files. The scripts need a managed one.
  if (scripts.some(({ script }) => script.includes('cert revoke --ca tls --crl'))) {
    it('adopts the CA tls', async () => {
      if ((await kept.node(0).get<{ ca?: object }>('/v1/keys/tls')).ca !== undefined) return;
      const refused = await kept.node(1).cli(['cert', 'revoke', '--ca', 'tls', '--serial', '0a']);
      expect(refused.stderr).toContain('bzzz cert adopt tls');
      // Unless the scripts use the file, its revocations must come from the cluster's copy.
      const crl = scripts.some(({ script }) => script.includes('tls.crl')) ? '--crl tls.crl' : '';
      await Promise.all([0, 1].map((host) => kept.shell(host, `bzzz cert adopt tls ${crl}`)));
    });
  }

  it.skipIf(lacksPrograms).each(scripts)('runs $script', ({ host, script }) =>
    kept.shell(host, script),
  );

  it.each(automatic)('signs a new message with $name ($suite)', ({ name }) =>
    signAndVerify(0, name, 'today'),
  );

  const unconverted = unrestricted.filter(({ policy }) => policy === 'approve');
  it.each(unconverted)('signs with $name only after its conversion', async ({ name }) => {
    const command = `bzzz key rules ${name} --policy auto --approvals N`;
    for (const node of kept.nodes) {
      const refused = await node.cli(['sign', name, '--message', 'please']);
      expect(refused).toMatchObject({ code: 7, stderr: expect.stringContaining(command) });
    }
    const { findings } = await kept.node(0).get<{ findings: { id: string }[] }>('/v1/doctor');
    expect(JSON.stringify(findings.find(({ id }) => id === 'key-unconverted'))).toContain(name);
    // These clusters have no users, so they omit --approvals.
    const convert = ['key', 'rules', name, '--policy', 'auto'];
    const approve = async (): Promise<unknown> => {
      const { sessionId } = await until(
        'the change arrives',
        async () => (await changesOf(kept.node(1), name))[0],
      );
      return kept.node(1).json(['session', 'approve', sessionId]);
    };
    await Promise.all([kept.node(0).json(convert), approve()]);
    await signAndVerify(0, name, 'please');
  });

  const retired = keys.filter(({ status }) => status === 'retired');
  it.each(retired)('does not sign with the retired key $name', async ({ name }) => {
    const ran = await kept.node(0).cli(['sign', name, '--message', 'today']);
    expect(ran.code).not.toBe(0);
    expect(ran.stderr).toContain(name);
  });

  const ruled = active.filter(
    ({ name, suite }) => restricted.includes(name) && !isDecryptionSuite(suite),
  );
  it.each(ruled)('enforces the rules of $name on every host', async ({ name }) => {
    for (const node of kept.nodes) {
      const request = { key: name, message: 'plain text', encoding: 'utf8' };
      await expect(node.post('/v1/sign', request)).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
      });
    }
  });

  // This test leaves the first host stopped, so it must come last.
  if (hasBackup) {
    it('restores a host, and signs with the restored shares', async () => {
      const lost = kept.node(1);
      await lost.kill();
      rmSync(lost.dataDir, { recursive: true });
      const at = (name: string): string => join(kept.home, name);
      const recovery = ['--recovery-list', at('hosts.txt'), '-i', at('keys/cellar.key')];
      await lost.json(
        options.fromSnapshot
          ? ['snapshot', 'restore', at('recorded.snap'), ...recovery]
          : ['restore', at(backupFile), '--passphrase-file', at(backupPassphrase)],
      );
      await kept.start();
      for (const { name } of active) {
        await until(`the other holders confirm ${name}`, async () => {
          return (await lost.get<{ status: string }>(`/v1/keys/${name}`)).status === 'active';
        });
      }
      await kept.node(0).kill();
      // Only two hosts are left, so each signature needs the restored share.
      let signatures = 0;
      for (const { name } of automatic) {
        const { threshold } = await lost.get<{ threshold: number }>(`/v1/keys/${name}`);
        if (threshold > 2) continue;
        await signAndVerify(1, name, 'after the restore');
        signatures++;
      }
      expect(signatures).toBeGreaterThan(0);
    });
  }
}
