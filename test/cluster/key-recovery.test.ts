/** Follows "Recover a key" in docs/how-to/recover.md with real daemons. */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { loseShare } from '../support/lost-share.ts';
import { steps } from '../support/pages.ts';

it('recovers a refreshed key from older backups, without a leader', async () => {
  const cluster = await Cluster.start(3);
  onTestFinished(() => cluster.stop());
  const [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const names = { 'attic,cellar': `${attic.name},${cellar.name}` };
  const keyOn = (node: typeof attic) => node.get<KeyView>('/v1/keys/release');
  await type(attic, 'bzzz key create release --suite tdh2 --threshold 2 --parties 3');
  const plaintext = btoa('unseal key');
  const { ciphertext } = await attic.post<{ ciphertext: string }>('/v1/keys/release/encrypt', {
    plaintext,
  });
  for (const [name, node] of Object.entries({ attic, cellar })) {
    await until('the share is active', async () => (await keyOn(node)).status === 'active');
    writeFileSync(join(node.home, 'backup.pass'), 'five random words\n', { mode: 0o600 });
    await backUp(node, join(node.home, `${name}.backup`), join(node.home, 'backup.pass'));
  }
  await type(attic, 'bzzz key refresh release');
  await until(
    'attic has erased its old share',
    async () => (await keyOn(attic)).redundancy?.retainedFor === undefined,
  );
  await Promise.all([cellar.kill(), office.kill()]);
  rmSync(cellar.dataDir, { recursive: true });
  await type(cellar, 'bzzz restore cellar.backup --passphrase-file backup.pass');
  await cellar.start();
  await until('cellar learns of the refresh', async () => (await keyOn(cellar)).epoch === 1);

  const recover = steps('recovery:key', names);
  const fromBackup = steps('recovery:key-from', names);
  await expect(type(attic, recover)).rejects.toThrow(/has\s+epoch\s+1,[\s\S]*has\s+epoch\s+0/);
  const foreign = fromBackup.replace('attic.backup', join(cellar.home, 'cellar.backup'));
  await expect(type(attic, foreign)).rejects.toThrow('backup of another host');
  await expect(type(attic, fromBackup)).rejects.toThrow(`is waiting for ${cellar.name}`);
  const printed = await type(cellar, recover, 'release\n');
  expect(printed).toMatch(
    /policy +auto[\s\S]*is recovered: 2 of 2[\s\S]*key reshare[\s\S]*bzzz snapshot save/,
  );
  expect(await cellar.post('/v1/decrypt', { key: 'release', ciphertext })).toMatchObject({
    plaintext,
  });

  const { epoch } = await keyOn(attic);
  const all = steps('recovery:all-keys', { 'attic,cellar,office': names['attic,cellar'] });
  expect(JSON.parse(await type(attic, `${all.trim()} --yes all --json`))).toMatchObject({
    keys: [{ state: 'done', key: { epoch } }],
  });
  await office.start();
  await until('office follows', async () => (await keyOn(office)).epoch === epoch);
});

it('waits for the other backup file if two hosts need one', async () => {
  const cluster = await Cluster.start(2);
  onTestFinished(() => cluster.stop());
  const [attic, cellar] = [cluster.node(0), cluster.node(1)];
  const file = 'own.backup --passphrase-file backup.pass';
  await type(attic, 'bzzz key create release --threshold 2 --parties 2');
  for (const node of [attic, cellar]) {
    await until(
      'the share is active',
      async () => (await node.get<KeyView>('/v1/keys/release')).status === 'active',
    );
    writeFileSync(join(node.home, 'backup.pass'), 'five random words\n', { mode: 0o600 });
    await backUp(node, join(node.home, 'own.backup'), join(node.home, 'backup.pass'));
  }
  const { keyId } = await attic.get<KeyView>('/v1/keys/release');
  for (const node of [attic, cellar]) await loseShare(node, keyId);
  await until(
    'the hosts are connected',
    async () => (await attic.get<{ peers: number }>('/v1/status')).peers > 0,
  );
  const recover = `bzzz key recover release --participants ${attic.name},${cellar.name} --from ${file}`;
  await expect(type(attic, `${recover} --timeout 3s`)).rejects.toThrow(
    /Waiting up to[\s\S]*do not have enough shares/,
  );
  const reviews = async () =>
    (await type(attic, 'bzzz audit --json')).split('key.recover-review').length;
  const before = await reviews();
  // The first host to consent exits with 6.
  const consent = `${recover} || [ $? = 6 ]`;
  const first = type(attic, consent);
  await until('attic has found too few shares', async () => (await reviews()) > before);
  const printed = await Promise.all([first, type(cellar, consent)]);
  expect(printed.join()).toContain('is recovered: 2 of 2');

  await cellar.kill();
  await cellar.start({ BZZZ_NODE_NAME: 'impostor' });
  const { firstNames } = await until('attic knows the new name', () =>
    attic.post<{ firstNames: object }>('/v1/keys/release/recover/review', {
      participants: [attic.name, 'impostor'],
    }),
  );
  expect(firstNames).toEqual({ [attic.peerId]: attic.name, [cellar.peerId]: cellar.name });
});
