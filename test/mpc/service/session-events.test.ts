/** Tests the events of sessions against `bzzz help session-events` and docs/reference/session-events.md. */
import { globSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { SESSION_EVENTS } from '../../../src/cli/terminal/help-session-events.ts';
import type { PolicyHook } from '../../../src/mpc/policy/policy-program.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { EVENT_KINDS } from '../../../src/mpc/sessions/events.ts';
import { readPage } from '../../support/pages.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { makeQuick } from './quick-sessions.ts';

const wordsOf = (text: string) => [...text.matchAll(/`(.*?)`/g)].map(([, word = '']) => word);

/** The table of a section. A cell is the list of its words in backticks. */
function tableOf(heading: string): readonly (readonly string[])[][] {
  const sections = readPage('docs/reference/session-events.md').split('\n## ');
  const lines = sections.find((one) => one.startsWith(heading))?.split('\n') ?? [];
  const cellsOf = (row: string) => row.split('|').slice(1, -1);
  const rows = lines.filter((line) => line.startsWith('|')).slice(2);
  return rows.map((row) => cellsOf(row).map(wordsOf));
}

const rowsOf = (heading: string) =>
  SESSION_EVENTS.sections.find(([title]) => title.startsWith(heading))?.[1] ?? [];
const firstColumn = (heading: string) => rowsOf(heading).flatMap(([terms]) => terms.split(', '));
const KINDS = new Map(
  rowsOf('Kinds').map(([kind, text]) => [kind, wordsOf(text.split('Fields:')[1] ?? '')]),
);
const COMMON = firstColumn('Common fields');
/** The additional field that every event of a signing session has. */
const ITEMS = 'items';

const FORBIDDEN = 'forbidden';
/** All hosts but the first refuse one message. */
const judge =
  (name: string): PolicyHook =>
  async ({ message }) =>
    name !== 'node0' && message === toHex(utf8Bytes(FORBIDDEN))
      ? { ok: false, reason: 'no' }
      : { ok: true };

let cluster: TestCluster;
let holders: readonly TestNode[];

beforeAll(async () => {
  cluster = await TestCluster.start(4, { judge, options: { stallMs: 300 } });
  holders = cluster.nodes.slice(0, 3);
  const participants = holders.map(({ peerId }) => peerId);
  const request = { name: 'pay', suite: 'ed25519', threshold: 2, participants };
  await cluster.node(0).party.createKey(request, forever());
  await keyEverywhere(cluster);
});
afterAll(() => cluster.stop());

const latest = (): string => cluster.node(0).deps.sessions.list()[0]!.signed.sid;

const eventsOf = ({ events }: TestNode, sessionId: string) =>
  events.filter(({ kind, data }) => kind.startsWith('session.') && data.sessionId === sessionId);

/** The events on `node` that are about `host`, without those that depend on the machine's speed. */
const about = (node: TestNode, sessionId: string, host = node) =>
  eventsOf(node, sessionId)
    .filter(({ kind, data }) => data.host === host.peerId && kind !== 'session.stalled')
    .map(({ kind }) => kind.replace('session.', ''));

/** Waits until every host has heard of the initiator's ending, and checks all events up to then. */
async function checkContract(sessionId: string, kind: string, end: string): Promise<void> {
  const initiator = cluster.node(0);
  await until('every host has the ending', () =>
    cluster.nodes.every(
      (node) => about(node, sessionId, initiator).includes(end) && node.party.runningSessions === 0,
    ),
  );
  const { keyId } = initiator.party.key('pay');
  const participants = initiator.party.sessions.get(sessionId).parties.map(({ peerId }) => peerId);
  for (const node of cluster.nodes) {
    const events = eventsOf(node, sessionId);
    expect(events.findLastIndex((one) => one.kind === 'session.proposed')).toBe(0);
    for (const event of events.filter((one) => one.kind !== 'session.progress')) {
      const { data } = event;
      expect([...COMMON, ITEMS, ...KINDS.get(event.kind)!]).toEqual(
        expect.arrayContaining(Object.keys(data)),
      );
      expect(data).toMatchObject({ kind, key: 'pay', initiator: initiator.peerId, participants });
      expect(data[ITEMS]).toBe(kind === 'sign' ? 1 : undefined);
      expect(data.author).toBe(data.host === node.peerId ? undefined : data.host);
      const hasKey = kind !== 'keygen' || event.kind === 'session.completed';
      expect(data.keyId).toBe(hasKey ? keyId : undefined);
      if (data.author !== undefined) expect(data.what).toBeUndefined();
    }
  }
}

const sign = (text: string, signal = forever(), timeoutMs = 20_000) =>
  cluster
    .node(0)
    .party.sign({ key: 'pay', message: utf8Bytes(text), fresh: false, timeoutMs }, signal);

it('documents every kind and every additional field', () => {
  const literals = globSync('src/**/*.ts').flatMap((file) =>
    [...readFileSync(file, 'utf8').matchAll(/emit\('(session\.\w+)'/g)].map(([, kind]) => kind),
  );
  const states = [...EVENT_KINDS.filter((kind) => kind !== 'note'), 'stalled'];
  expect(new Set(KINDS.keys())).toEqual(new Set(states.map((kind) => `session.${kind}`)));
  expect(new Set(firstColumn('Other events'))).toEqual(new Set(literals));
  expect(new Set(firstColumn('Additional fields'))).toEqual(
    new Set([ITEMS, ...KINDS.values()].flat()),
  );
});

it('reports a key generation', async () => {
  const sid = latest();
  await checkContract(sid, 'keygen', 'completed');
  const steps = ['joined', 'started', 'completed'];
  for (const node of cluster.nodes) {
    await vi.waitFor(() => {
      const seen = cluster.nodes.map((host) => about(node, sid, host));
      expect(seen).toEqual([['proposed', ...steps], steps, steps, []]);
    }, 10_000);
  }
});

it('reports a quick signature as the table shows', async () => {
  const initiator = cluster.node(0);
  await makeQuick(cluster, 'pay');
  const { sessionId, signers } = await sign('quick');
  await checkContract(sessionId, 'sign', 'completed');
  const [ofInitiator, ofSigner, ofOthers] = tableOf('Order');
  for (const node of cluster.nodes) {
    const [, own, reported] = (
      node === initiator ? ofInitiator : signers.includes(node.peerId) ? ofSigner : ofOthers
    )!;
    expect(about(node, sessionId)).toEqual(own);
    if (node !== initiator) expect(about(node, sessionId, initiator)).toEqual(reported);
    for (const { kind, data } of eventsOf(node, sessionId)) {
      if (kind !== 'session.completed') continue;
      expect(data.signers).toEqual(signers);
      expect('what' in data).toBe(data.host === node.peerId);
    }
  }
});

it('reports a refusal, and the failure that it causes', async () => {
  await expect(sign(FORBIDDEN)).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
  const sid = latest();
  await checkContract(sid, 'sign', 'failed');
  await vi.waitFor(() => {
    expect(holders.map((node) => about(node, sid))).toEqual([
      ['proposed', 'joined', 'failed'],
      ['refused'],
      ['refused'],
    ]);
  }, 10_000);
});

it('reports a slow signature once, whether it expires or is canceled', async () => {
  const initiator = cluster.node(0);
  cluster.net.tamper = ({ topic }) => (topic === TOPICS.session ? 'pass' : 'drop');
  onTestFinished(() => {
    cluster.net.tamper = () => 'pass';
  });
  await expect(sign('late', forever(), 1_200)).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  const expired = latest();
  await checkContract(expired, 'sign', 'expired');

  const client = new AbortController();
  const failure = expect(sign('unwanted', client.signal)).rejects.toThrow();
  await until(
    'it stalls',
    () =>
      latest() !== expired &&
      eventsOf(initiator, latest()).some(({ kind }) => kind === 'session.stalled'),
  );
  client.abort();
  await failure;
  await checkContract(latest(), 'sign', 'cancelled');
  for (const node of cluster.nodes) {
    expect(about(node, expired, initiator)).toEqual(['proposed', 'joined', 'expired']);
    expect(about(node, latest(), initiator)).toEqual(['proposed', 'joined', 'cancelled']);
  }
});

it('reports a refresh', async () => {
  await cluster.node(0).party.changeKey({ key: 'pay' }, forever());
  await checkContract(latest(), 'reshare', 'completed');
});
