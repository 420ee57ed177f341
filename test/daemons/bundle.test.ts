/** `bzzz bundle` creates a support bundle that contains no secrets. */
import { execFileSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import type { ClusterId, KeyId } from '../../src/base/brands.ts';
import { reveal } from '../../src/threshold/secret.ts';
import { untilActive } from '../support/active-key.ts';
import type { Cluster } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { storedShare } from '../support/stored-share.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

/** Returns the text encodings in which the bytes could appear. */
const encodingsOf = (bytes: Uint8Array): readonly string[] => {
  const buffer = Buffer.from(bytes);
  return [buffer.toString('latin1'), buffer.toString('hex'), buffer.toString('base64')];
};

it('the bundle has all sections and no share, key, invitation or message', async () => {
  const node = cluster.node(1);
  const message = 'canary of a message';
  const holders = [cluster.founder, node];
  const participants = holders.map(({ peerId }) => peerId).join(',');
  const requestArgs = [
    '--threshold',
    '2',
    '--participants',
    participants,
    '--purpose',
    'canary of a purpose',
  ];
  const key = await node.json<{ keyId: KeyId }>(['key', 'create', 'packed', ...requestArgs]);
  await untilActive(holders, 'packed');
  await node.json(['sign', 'packed', '--message', message]);
  const { invitation } = await cluster.founder.json<{ invitation: string }>(['invite']);
  const { clusterId } = await node.json<{ clusterId: ClusterId }>(['status']);

  const file = join(node.home, 'bundle.tar.gz');
  const packed = await node.json<{ parts: { name: string }[] }>(['bundle', '--out', file]);
  expect(statSync(file).mode & 0o777).toBe(0o600);
  const listed = execFileSync('tar', ['-tzf', file], { encoding: 'utf8' }).trim().split('\n');
  expect(listed).toEqual(packed.parts.map(({ name }) => name));
  expect(listed).toEqual(expect.arrayContaining(['bzzz/doctor.json', 'bzzz/metrics.txt']));
  expect(listed.length).toBeGreaterThanOrEqual(10);
  const text = execFileSync('tar', ['-xzOf', file], { maxBuffer: 2 ** 28 }).toString('latin1');
  expect(text).toContain(key.keyId);
  expect(text).toContain(node.peerId);

  await node.kill('SIGTERM');
  const { signingShare } = await storedShare(node, clusterId, key.keyId);
  await node.start();
  const identity = readFileSync(join(node.dataDir, 'identity.key'));
  const shareKey = readFileSync(join(node.dataDir, 'share.key'));
  const secrets = [
    ...[message, 'canary of a purpose', invitation],
    // An identity key is the seed followed by the public key. Only the seed is secret.
    ...[reveal(signingShare), identity.subarray(4, 36), shareKey].flatMap(encodingsOf),
  ];
  for (const secret of secrets) expect(text.includes(secret)).toBe(false);
});
