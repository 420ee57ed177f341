/** Commands that have no bare result print text with `--quiet`. Scripts depend on that text. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { AuditRow } from '../../src/audit/row.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, start } from './harness.ts';

const WAIT = { timeout: 30_000 };
const CUT_B = '12D3KooW..TsMz9n';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());

const options = () => ({ home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });
const output = async (line: string): Promise<string> =>
  (await inProcess(line.split(' '), options())).stdout;

/** Starts a command that runs until it is killed. Returns a function that reads its stdout. */
function follow(line: string): () => string {
  const child = start(line.split(' '), options());
  onTestFinished(() => void child.kill());
  let text = '';
  child.stdout?.on('data', (chunk) => (text += chunk));
  return () => text;
}

it('`events` keeps its explanations and peer IDs', async () => {
  h.node.events.emit('leader.lost', { leader: PEER_B, term: 7 });
  const line = (leader: string) => `Z leader.lost (the leader is lost) leader=${leader} term=7\n`;
  expect(await output('events --quiet')).toContain(line(CUT_B));
  expect(await output('events --quiet --full')).toContain(line(PEER_B));
});

it('`session watch` keeps its explanations and peer IDs', async () => {
  const stdout = follow('session watch --quiet');
  const emitAndRead = (): string => {
    h.node.events.emit('session.gathering', { peer: PEER_B });
    return stdout();
  };
  await expect
    .poll(emitAndRead, WAIT)
    .toContain(
      `Z session.gathering (a key waits for parties that discovery does not find) peer=${CUT_B}\n`,
    );
});

it('`audit --follow` keeps its column headings', async () => {
  await expect
    .poll(follow('audit --follow --quiet'), WAIT)
    .toMatch(/^LINE +TIME +ACTOR +ACTION +OUTCOME +ABOUT\n/);
});

it('`audit --follow` names the token, but not the Unix user', async () => {
  const row: AuditRow = {
    seq: 7,
    prev: 'ab'.repeat(32),
    time: '2026-01-01T00:00:00.000Z',
    actor: 'owner',
    action: 'token.create',
    outcome: 'ok',
    details: { user: 'ada', name: 'deploy' },
  };
  const { audit } = h.node;
  onTestFinished(() => void h.node.set('audit', audit));
  h.node.set('audit', { ...audit, page: async () => ({ rows: [row], next: 7 }) });
  expect(await output('audit')).toMatch(/ owner \(Unix user ada\) +token\.create +ok +deploy\n/);
  await expect
    .poll(follow('audit --follow --quiet'), WAIT)
    .toMatch(/ owner +token\.create +ok +deploy\n/);
});

it('`config diff` keeps its table and its status lines', async () => {
  h.node.set('settingsEverywhere', () => ({ settings: [], unknown: [PEER_B] }));
  expect(await output('config diff --quiet')).toBe(
    'no setting differs that should be the same on every host\nnot known: shelf\n',
  );
  expect(await output('config diff')).toBe(
    'no differences in cluster-wide settings\nsettings not available from: shelf\n',
  );
  const values = [
    { value: '3', hosts: [PEER_A] },
    { value: '5', hosts: [PEER_B] },
  ];
  const settings = [{ key: 'dht.replication', same: false, values }];
  h.node.set('settingsEverywhere', () => ({ settings, unknown: [] }));
  expect(await output('config diff --quiet --full')).toBe(
    'KEY              VALUE  HOSTS\n' +
      `dht.replication  3      ${PEER_A}\n` +
      `                 5      ${PEER_B}\n`,
  );
});
