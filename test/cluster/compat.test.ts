/**
 * Opens data directories written by earlier releases (see test/compat) and checks their contents.
 */
import { createHash } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SessionResponse as Session } from '../../src/mpc/api/responses.ts';
import { ArchivedCluster } from '../support/archived-cluster.ts';
import { until } from '../support/cluster.ts';

interface Signed {
  readonly signature: string;
  readonly cached: boolean;
}

const verify = (kept: ArchivedCluster, name: string, message: string, signature: string) =>
  kept.node(2).cli(['verify', name, '--message', message, '--signature', signature]);

/** Defines tests that compare the roster, keys and signatures of every host with the archive. */
function testArchiveContents(what: () => ArchivedCluster): void {
  it('has the roster and every key on each host', async () => {
    const { nodes, expected } = what();
    for (const [i, node] of nodes.entries()) {
      expect(await node.get('/v1/roster')).toMatchObject(expected.roster);
      for (const [name, key] of Object.entries(expected.keys)) {
        const { status, ...everywhere } = key;
        // The status was recorded on the first host. A host without a share reports `public`.
        const own = i === 0 && status !== undefined ? { status } : {};
        expect(await node.get(`/v1/keys/${name}`)).toMatchObject({ ...everywhere, ...own });
      }
    }
  });

  it('has the key, message and requester of each session', async () => {
    const { nodes, expected } = what();
    const lists = await Promise.all(nodes.map((node) => node.get<Session[]>('/v1/sessions')));
    const roster = JSON.stringify(expected.roster);
    for (const { name, message } of expected.signatures) {
      const messageHash = createHash('sha256').update(message).digest('hex');
      const [session] = lists.flat().filter((one) => one.messageHash === messageHash);
      expect(session).toMatchObject({ kind: 'sign', key: name, state: 'completed' });
      expect(roster).toContain(session?.requester);
    }
  });

  it('verifies every signature and returns it again for the same request', async () => {
    const kept = what();
    for (const { name, message, signature, address } of kept.expected.signatures) {
      expect(await verify(kept, name, message, signature)).toMatchObject({ code: 0 });
      const again = await kept.node(0).json<Signed>(['sign', name, '--message', message]);
      expect(again).toMatchObject({ signature, address, cached: true });
      const resolved = await kept.node(1).json<{ size: number }>(['resolve', address]);
      expect(resolved.size).toBeGreaterThan(0);
    }
  });
}

/** Leaves the first host stopped, so it must come last. */
function testRestore(what: () => ArchivedCluster): void {
  it('restores a host from a backup made by that release', async () => {
    const kept = what();
    const lost = kept.node(1);
    await lost.kill();
    rmSync(lost.dataDir, { recursive: true });
    const backup = join(kept.home, 'n1.backup');
    await lost.json(['restore', backup, '--passphrase-file', kept.passphraseFile]);
    await lost.start();
    await until('the other holders confirm the key', async () => {
      return (await lost.get<{ status: string }>('/v1/keys/release')).status === 'active';
    });
    await kept.node(0).kill();
    // The key is 2-of-3, so this signature needs the restored share.
    const request = ['sign', 'release', '--message', 'after the restore'];
    const { signature } = await lost.json<Signed>(request);
    expect(await verify(kept, 'release', 'after the restore', signature)).toMatchObject({
      code: 0,
    });
  });
}

describe('data of release d395cbd (format 1)', () => {
  let kept: ArchivedCluster;
  beforeAll(async () => {
    kept = await ArchivedCluster.unpack('kept');
    await kept.start();
  });
  afterAll(() => kept?.stop());

  testArchiveContents(() => kept);

  it('signs with every active key', async () => {
    for (const name of ['release', 'taproot']) {
      const message = `today for ${name}`;
      const { signature, cached } = await kept
        .node(1)
        .json<Signed>(['sign', name, '--message', message]);
      expect(cached).toBe(false);
      expect(await verify(kept, name, message, signature)).toMatchObject({ code: 0 });
    }
  });

  it('has both small and multi-block content', async () => {
    for (const { address, sha256 } of kept.expected.content ?? []) {
      const hash = createHash('sha256');
      const octets = kept.node(2).control(60_000).octets('GET', '/v1/records/content', {
        query: { address },
      });
      for await (const part of octets) hash.update(part);
      expect(hash.digest('hex')).toBe(sha256);
    }
  });

  testRestore(() => kept);
});

describe('changed keys, with a passphrase file that starts with a byte order mark', () => {
  let kept: ArchivedCluster;
  beforeAll(async () => {
    kept = await ArchivedCluster.unpack('kept2');
    await kept.start();
  });
  afterAll(() => kept?.stop());

  testArchiveContents(() => kept);

  it('signs with a reshared and an imported key, but not with a retired key', async () => {
    for (const name of ['moved', 'brought']) {
      const { signature } = await kept.node(0).json<Signed>(['sign', name, '--message', 'today']);
      expect(await verify(kept, name, 'today', signature)).toMatchObject({ code: 0 });
    }
    const gone = await kept.node(0).cli(['sign', 'gone', '--message', 'today']);
    expect(gone.code).not.toBe(0);
    expect(gone.stderr).toContain('gone');
  });

  it('requires operator approval for a key with policy `approve`', async () => {
    const response = kept.node(0).json<Signed>(['sign', 'asked', '--message', 'please']);
    const { sessionId } = await until('the others are asked', async () => {
      const sessions = await kept.node(1).get<Session[]>('/v1/sessions');
      return sessions.find(({ approval }) => approval?.state === 'waiting');
    });
    await kept.node(1).json(['session', 'approve', sessionId]);
    const { signature } = await response;
    expect(await verify(kept, 'asked', 'please', signature)).toMatchObject({ code: 0 });
  });
});

describe('data of release 7c34aee0 (format 2)', () => {
  let kept: ArchivedCluster;
  beforeAll(async () => {
    kept = await ArchivedCluster.unpack('kept3');
    await kept.start();
  });
  afterAll(() => kept?.stop());

  testArchiveContents(() => kept);

  it('gives the recorded results for content, exports, rules, tokens and the audit log', async () => {
    const { commands = [] } = kept.expected;
    expect(commands).toHaveLength(20);
    for (const { host, args, code = 0, sha256, contains = [] } of commands) {
      const ran = await kept.node(host).cli(args.map((arg) => arg.replace('{root}', kept.home)));
      const context = `bzzz ${args.join(' ')}\n${ran.stderr}`;
      expect.soft(ran.code, context).toBe(code);
      if (sha256 !== undefined) {
        expect.soft(createHash('sha256').update(ran.stdout).digest('hex'), context).toBe(sha256);
      }
      for (const text of contains) expect.soft(ran.stdout, context).toContain(text);
    }
  });

  it('signs with both suites, and with a key whose rules were changed', async () => {
    for (const name of ['release', 'coins', 'ruled']) {
      const signed = await kept.node(1).json<Signed>(['sign', name, '--message', 'today']);
      expect(signed.cached).toBe(false);
      expect(await verify(kept, name, 'today', signed.signature)).toMatchObject({ code: 0 });
    }
  });

  it('enforces the rules of a key on every host', async () => {
    for (const node of kept.nodes) {
      const request = { key: 'ca', message: 'plain text', encoding: 'utf8' };
      await expect(node.post('/v1/sign', request)).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
      });
    }
  });

  testRestore(() => kept);
});
