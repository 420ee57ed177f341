/** Tests that every host reports a damaged or missing share, and that the printed remedies work. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { DiagnosisResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { loseShare } from '../support/lost-share.ts';

let cluster: Cluster;
let victim: TestNode;
let second: TestNode;
let keyId: string;

const file = (name: string): string => join(cluster.founder.home, name);
const commandIn = (text: string): string[] =>
  /`(?:sudo )?bzzz (.*?)`/.exec(text)?.[1]?.split(' ') ?? [];
const show = (node: TestNode) => node.get<KeyView>('/v1/keys/main');

async function allVerify(count: number): Promise<void> {
  for (const node of cluster.nodes) {
    await until(`${node.name} counts ${count} shares`, async () => {
      const { redundancy } = await show(node);
      // A restarted holder that has not reconnected yet would give the same counts.
      if (redundancy?.holders.some(({ problem }) => problem === 'offline')) return false;
      return redundancy?.verified === count && redundancy.spare === count - 2;
    });
  }
}

beforeAll(async () => {
  cluster = await Cluster.start(3);
  writeFileSync(file('pass'), 'five random words are better\n', { mode: 0o600 });
  for (const name of ['other', 'main']) {
    ({ keyId } = await cluster.founder.json<KeyView>([
      'key',
      'create',
      name,
      '--threshold',
      '2',
      '--parties',
      '3',
    ]));
  }
  // The lowest peer ids are the first choice of dealers in a refresh.
  [victim, second] = cluster.nodes.toSorted((a, b) => (a.peerId < b.peerId ? -1 : 1)) as [
    TestNode,
    TestNode,
  ];
  await allVerify(3);
});
afterAll(() => cluster.stop());

it('one flipped bit is reported by all hosts, and does not block a refresh', async () => {
  await loseShare(victim, keyId, 'damage');
  await allVerify(2);
  expect((await show(victim)).status).toBe('lost');
  for (const node of cluster.nodes) {
    expect((await node.get<StatusResponse>('/v1/status')).warnings).toContain(
      `the share of key main on ${victim.name} is damaged: run \`bzzz key repair main ${victim.name}\``,
    );
  }
  await second.json(['key', 'refresh', 'main']);
  await allVerify(3);
});

it('a missing share is repaired by the command that another host prints', async () => {
  await loseShare(victim, keyId);
  await allVerify(2);
  const { findings } = await second.get<DiagnosisResponse>('/v1/doctor');
  const remedy = findings.find(({ id }) => id === 'key-share')?.remedy ?? '';
  await second.json(commandIn(remedy));
  await allVerify(3);
});

it('with two shares gone, a failed repair names the recovery that works', async () => {
  await backUp(second, file('first'), file('pass'));
  await backUp(victim, file('second'), file('pass'));
  await Promise.all([victim, second].map((node) => loseShare(node, keyId)));
  await allVerify(1);
  const { stderr } = await second.cli(['key', 'repair', 'main', victim.name]);
  const remedy = /try: .*`sudo bzzz key recover main --participants HOST,... --from FILE`/;
  expect(stderr, stderr).toMatch(remedy);
  const command = ['key', 'recover', 'main', '--participants', 'n1,n2,n3', '--yes', 'main'];
  const backups = new Map([
    [second, 'first'],
    [victim, 'second'],
  ]);
  for (const [node, name] of backups) {
    const from = ['--from', file(name), '--passphrase-file', file('pass')];
    expect(await node.cli([...command, ...from])).toMatchObject({ code: 6 });
  }
  await cluster.nodes.find((node) => !backups.has(node))?.json(command);
  await allVerify(3);
});
