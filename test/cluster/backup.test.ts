/**
 * Restores a host from its backup after disk loss, and checks that an outdated share is not used.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';

let cluster: Cluster;
const file = (name: string) => join(cluster.home, name);
const credentials = () => ['--passphrase-file', file('passphrase')];

beforeAll(async () => {
  cluster = await Cluster.start(3);
  writeFileSync(file('passphrase'), 'five random words are better\n', { mode: 0o600 });
  for (const name of ['main', 'spare']) {
    await cluster.founder.json(['key', 'create', name, '--threshold', '2', '--parties', '3']);
  }
});
afterAll(() => cluster?.stop());

const active = (name: string, node = cluster.node(2)) =>
  until(`${name} active`, async () => {
    const key = await node.get<{ status: string; epoch: number }>(`/v1/keys/${name}`);
    return key.status === 'active' ? key : undefined;
  });

/** Waits until `status`, the web UI and `doctor` report these findings and no others. */
async function reports(node: TestNode, ids: readonly string[], text = /^/): Promise<void> {
  const look = async () => {
    const { warnings } = await node.get<{ warnings: string[] }>('/v1/status');
    const page = await node.get<{ warnings: unknown[] }>('/v1/overview');
    const { findings } = await node.get<{ findings: { id: string }[] }>('/v1/doctor');
    expect(
      findings.map(({ id }) => id),
      warnings.join('\n'),
    ).toEqual(ids);
    expect([warnings.length, page.warnings.length]).toEqual([ids.length, ids.length]);
    expect(warnings.join('\n')).toMatch(text);
    return true;
  };
  await until(`${node.name} reports ${ids.join()}`, look, 60_000, 250);
}

describe('backup and restore', () => {
  it('after disk loss, a restored host has its identity and signs, but does not vote', async () => {
    const lost = cluster.node(2);
    await active('main');
    await active('spare');
    await reports(lost, ['no-backup'], /shares of 2 keys and has no backup/);
    for (const node of cluster.nodes)
      await node.json(['config', 'set', 'node.ignore_warnings', 'no-backup']);
    await reports(lost, []);
    await lost.json(['key', 'stop', 'spare']);
    await backUp(lost, file('third.backup'), file('passphrase'));
    await lost.kill();
    rmSync(lost.dataDir, { recursive: true });
    await reports(
      cluster.founder,
      ['member-away', 'key-no-spare'],
      /n3 is offline or unreachable.*\n2 keys/,
    );
    const wrong = file('wrong');
    writeFileSync(wrong, 'five other words\n', { mode: 0o600 });
    const refused = await lost.cli(['restore', file('third.backup'), '--passphrase-file', wrong]);
    expect([refused.code, refused.stderr]).toEqual([
      7,
      expect.stringContaining('WRONG_PASSPHRASE'),
    ]);
    const restored = await lost.json<{ peerId: string }>([
      ...['restore', file('third.backup'), ...credentials()],
    ]);
    expect(restored.peerId).toBe(lost.peerId);
    await lost.start();
    await cluster.meshed();
    await lost.json(['config', 'set', 'node.ignore_warnings', 'no-backup']);
    // Both other holders must confirm a restored key first.
    await active('main');
    await cluster.node(1).kill();
    // The key is 2-of-3, so this signature needs the restored share.
    const signed = await cluster.founder.json<{ signers: string[] }>([
      ...['sign', 'main', '--message', 'after the fire'],
    ]);
    expect(signed.signers).toContain(lost.peerId);
    const { warnings } = await lost.get<{ warnings: string[] }>('/v1/status');
    expect(warnings.join()).toContain('restored from a backup and does not vote in elections');
    expect(await lost.get('/v1/keys/spare')).toMatchObject({ status: 'stopped' });
    await lost.json(['key', 'start', 'spare']);
    await active('spare');
    await cluster.node(1).start();
    await cluster.meshed();
  });

  it('E3: a restored host votes again after a demotion and a restart', async () => {
    const lost = cluster.node(2);
    await until('a leader', () => cluster.founder.get('/v1/leader').then(() => true));
    const watchers = [cluster.founder, lost];
    for (const node of watchers) await reports(node, ['restored'], /demote n3.*then restart/);
    await cluster.second(cluster.founder, 'demote', lost);
    await type(cluster.founder, steps('recovery:demote', { attic: lost.name }));
    await until('it knows', () =>
      readFileSync(lost.logFile, 'utf8').includes('it can become a voter again after a restart'),
    );
    for (const node of watchers) await reports(node, ['restored'], /elections: restart/);
    await lost.kill('SIGTERM');
    await lost.start();
    for (const node of watchers) await reports(node, []);
    expect(readFileSync(lost.logFile, 'utf8')).not.toContain('the receiving host does not support');
  });

  it('restoring an outdated backup does not silently revive an old epoch', async () => {
    const lost = cluster.node(2);
    await cluster.meshed();
    await cluster.founder.json(['key', 'refresh', 'main']);
    await until('the next epoch', async () => (await active('main')).epoch === 1);
    await lost.kill();
    const credentialsOf = [file('third.backup'), ...credentials()];
    expect((await lost.cli(['restore', ...credentialsOf])).code).toBe(8);
    const restored = await lost.json<{ replaced: string }>([
      'restore',
      ...credentialsOf,
      '--force',
    ]);
    expect(restored.replaced).toContain('replaced-1');
    await lost.start();
    await cluster.meshed();
    const key = await until('it learns of the epoch', async () => {
      const known = await lost.get<{ status: string; epoch: number }>('/v1/keys/main');
      return known.epoch === 1 && !['active', 'stopped'].includes(known.status) ? known : undefined;
    });
    expect(key.status).toBe('stale');
    const { events } = { events: readFileSync(lost.logFile, 'utf8') };
    expect(events).toContain('is out of date (the key is at epoch 1)');
  });
});
