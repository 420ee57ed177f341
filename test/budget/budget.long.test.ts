/**
 * Floods a real node with N and then 10 N valid requests for every topic, route and ssh-agent
 * request. The same resource bounds must hold both times. Meanwhile the member mallory replies to
 * every request with a hostile response. Set `BUDGET_N=100` for a larger flood.
 */
import { once } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import { AUDIT_ROWS } from '../../src/audit/recorder.ts';
import type { Permission } from '../../src/auth/scope.ts';
import { NO_QUERY } from '../../src/base/api-input.ts';
import {
  AGENT_BUDGETS,
  type AgentRequestType,
  TOPIC_BUDGETS,
  type Topic,
} from '../../src/base/budgets.ts';
import { toBzzzError } from '../../src/base/errors.ts';
import { bearerOf } from '../../src/base/token-text.ts';
import { KAD_PREFIX } from '../../src/dht/storage/validating-datastore.ts';
import { AgentFrameDecoder, encodeFrame } from '../../src/frontends/ssh-agent/frames.ts';
import { requestType } from '../../src/frontends/ssh-agent/protocol.ts';
import { BALLAST_FILE } from '../../src/storage/disk-space.ts';
import { MISSES_BEFORE_BUILD } from '../../src/storage/key-filter.ts';
import { checkResponse, PeerDispatcher } from '../../src/system/limits/peer-dispatcher.ts';
import { LOG_LINES } from '../../src/system/log/rate-limited-log.ts';
import { until } from '../net/support.ts';
import { AGENT_ROWS, ROUTE_ROWS } from './clients.ts';
import { type Costs, hex, many } from './row.ts';
import { TOPIC_ROWS } from './topics.ts';
import { type Host, http, World } from './world.ts';

const N = Number(process.env.BUDGET_N ?? 12);
const MIB = 1_048_576;
/** Bounds for one whole flood. Heap and CPU time are measured over all three nodes. */
const BOUNDS = {
  heapBytes: 8 * MIB,
  diskBytes: MIB / 2,
  logLines: LOG_LINES.warn + LOG_LINES.info,
  /** Counted per action, because sessions from an earlier flood may expire during this one. */
  auditRows: AUDIT_ROWS.other + AUDIT_ROWS.reserved,
  /** The election timeout. */
  turnMs: 1_000,
};
/** Concurrent HTTP calls: fewer than the streams that a token may have open. */
const LANES = 8;

const EVERY_PERMISSION: readonly Permission[] = [
  { scope: 'operate' },
  { scope: 'sign', key: null, name: '*' },
  { scope: 'write', address: null },
];

setFlagsFromString('--expose-gc');
// Otherwise dead buffers still count for a while after a collection.
setFlagsFromString('--no-concurrent-array-buffer-sweeping');
const collectGarbage = runInNewContext('gc') as () => void;

let world: World;
let next = 1;
/**
 * The heap size after the previous flood. Garbage collection is slow, so it is measured once per
 * flood.
 */
let heap = 0;
/** The number of hostile responses that the honest hosts received, by topic. */
const responses = new Map<Topic, number>();

beforeAll(async () => {
  world = new World();
  await world.start();
  await world.target.call('POST', '/v1/ca', { name: 'tls', suite: 'ed25519', names: ['*.lab'] });
  await workHonestly();
  await Promise.all([world.target, world.honest, world.mallory].map(buildKeyFilter));
  heap = liveHeapBytes();
  world.respond = (topic) => {
    const row = TOPIC_ROWS[topic];
    if (row.via !== 'request') return undefined;
    responses.set(topic, (responses.get(topic) ?? 0) + 1);
    return row.response(next++, world);
  };
});
afterAll(() => world.stop());

/** A host allocates this filter once. That must not count against the flood that triggers it. */
async function buildKeyFilter({ node }: Host): Promise<void> {
  await Promise.all(many(MISSES_BEFORE_BUILD, (i) => node.store.db.get(`${KAD_PREFIX}/none/${i}`)));
}

function liveHeapBytes(): number {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

function diskBytes(dir = world.target.dir): number {
  const sizes = readdirSync(dir, { withFileTypes: true }).map((entry) => {
    // It holds no data, and follows the database's size in large steps, during any later flood.
    if (entry.name === BALLAST_FILE) return 0;
    const path = join(dir, entry.name);
    // The store deletes files at any time.
    return entry.isDirectory()
      ? diskBytes(path)
      : (statSync(path, { throwIfNoEntry: false })?.size ?? 0);
  });
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** @param prepare generates the numbered requests, and returns a function that sends them. */
async function flood(
  prepare: (numbers: readonly number[]) => () => Promise<void>,
  { storedBytes = 0, auditRows = 0, heapBytes = 0 }: Costs,
): Promise<void> {
  const { target, honest } = world;
  target.resetAllowances();
  target.lines.length = 0;
  target.auditEvents.length = 0;
  const before = { heap, disk: diskBytes() };
  let sent = 0;
  // A separate function, so that the requests are garbage when the heap is measured.
  const run = async (count: number): Promise<void> => {
    const send = prepare(many(count, () => next++));
    world.resetLongestTurn();
    await Promise.all([send(), count === N || workHonestly()]);
  };
  for (const count of [N, 10 * N]) {
    await run(count);
    sent += count;
    const after = `after ${sent} requests`;
    expect(world.longestTurnMs, `event-loop delay ${after}`).toBeLessThan(BOUNDS.turnMs);
    expect(target.lines.length, `log lines ${after}`).toBeLessThanOrEqual(BOUNDS.logLines);
    const rows = BOUNDS.auditRows + sent * auditRows;
    for (const [kind, auditEvents] of Map.groupBy(
      target.auditEvents,
      (event) => `${event.action} ${event.outcome}`,
    )) {
      expect(auditEvents.length, `audit rows ${kind} ${after}`).toBeLessThanOrEqual(rows);
    }
    // During compaction the store holds the same data twice.
    await expect
      .poll(() => diskBytes() - before.disk, { message: `disk ${after}`, timeout: 20_000 })
      .toBeLessThan(BOUNDS.diskBytes + sent * storedBytes);
  }
  // Responses may still be in flight.
  const growth = (): number => {
    heap = liveHeapBytes();
    return heap - before.heap;
  };
  await expect
    .poll(growth, { message: 'heap', interval: 500, timeout: 20_000 })
    .toBeLessThan(BOUNDS.heapBytes + heapBytes);
  const created = await target.call<{ rows: unknown[] }>(
    'GET',
    '/v1/audit?action=key.created&limit=1&after=0',
  );
  expect(created.rows, 'the first audit rows').toHaveLength(1);
  expect(target.node.audit.log.state).toMatchObject({ floor: 0, dropped: 0 });
  for (const [judge, other] of [
    [target, honest],
    [honest, target],
  ] as const) {
    const counts = Object.entries(judge.node.deps.recorder.violations.of(other.peerId));
    expect(
      counts.filter(([, count]) => count > 0),
      'blame for an honest member',
    ).toEqual([]);
  }
}

/** Signs and writes as a legitimate client, during the larger flood. */
async function workHonestly(): Promise<void> {
  const n = next++;
  const address = `ucxl://shared:notes@lab:honest/page-${n}`;
  const [signed] = await Promise.all([
    world.target.call('POST', '/v1/sign', { key: 'release', message: hex(n) }),
    world.target.call('POST', '/v1/records/put', { address, bytes: hex(n) }),
  ]);
  expect(signed).toHaveProperty('signature');
}

describe('a client with a token', () => {
  it.each(ALL_ROUTES.map(({ name, operation }) => [name, operation] as const))(
    'floods %s',
    async (name, operation) => {
      const row = ROUTE_ROWS[name];
      if (row === undefined) throw new Error(`${name} has no request generator`);
      const [method, pattern = ''] = name.split(' ');
      const may: readonly Permission[] = row.isReader ? [{ scope: 'read' }] : EVERY_PERMISSION;
      const { tokens } = world.target.node;
      const token = bearerOf(await tokens.create({ name: `t${next++}`, may, ttlMs: 3_600_000 }));
      const call = async (n: number): Promise<void> => {
        const { query = {}, body, param = hex(n) } = row.request(n);
        // The daemon does not validate unauthorized requests, so check the generator here.
        (operation.query ?? NO_QUERY).parse(query);
        operation.body?.parse(body);
        const path = `${pattern.replace(/:\w+/, param)}?${new URLSearchParams(query)}`;
        const headers = { authorization: `Bearer ${token}`, 'x-request-id': `flood-${n}` };
        const to = { host: '127.0.0.1', port: world.target.port, agent: world.keepAlive };
        const { status, text } = await http({ ...to, method, path, headers }, body);
        if (status >= 400) expect(text).not.toMatch(/"INTERNAL"|"NO_TOKEN"|unknown route/);
      };
      await flood((numbers) => {
        const queue = [...numbers];
        const lane = async (): Promise<void> => {
          for (let n = queue.pop(); n !== undefined; n = queue.pop()) await call(n);
        };
        return async () => void (await Promise.all(many(LANES, lane)));
      }, row);
    },
  );
});

describe('a client of the ssh-agent', () => {
  it.each(Object.keys(AGENT_BUDGETS) as AgentRequestType[])('floods %s', async (name) => {
    expect(requestType(AGENT_ROWS[name](0))).toBe(name);
    await flood((numbers) => {
      const all = Buffer.concat(numbers.map((n) => encodeFrame(AGENT_ROWS[name](n))));
      return async () => {
        const socket = connect(join(world.target.dir, 'agent.sock'));
        await once(socket, 'connect');
        socket.write(all);
        const frames = new AgentFrameDecoder();
        let answered = 0;
        for await (const chunk of socket) {
          frames.push(chunk);
          while (frames.next() !== undefined) answered++;
          if (answered === numbers.length) break;
        }
        expect(answered).toBe(numbers.length);
      };
    }, {});
  });
});

/** Sends one-way or gossip messages, and waits until the receivers have admitted them. */
async function sendUnacknowledged(topic: Topic, count: number, send: () => Promise<unknown>) {
  const { admit } = PeerDispatcher.prototype;
  const admitted = new Map<PeerDispatcher, number>();
  PeerDispatcher.prototype.admit = function (from, name, body) {
    const isFlood = from === world.mallory.peerId && name === topic;
    if (isFlood) admitted.set(this, (admitted.get(this) ?? 0) + 1);
    return admit.call(this, from, name, body);
  };
  const receivers = TOPIC_ROWS[topic].via === 'gossip' ? 2 : 1;
  try {
    await send();
    await until(
      `${count} messages on ${topic} arrive`,
      () => [...admitted.values()].filter((seen) => seen >= count).length >= receivers,
    );
  } finally {
    PeerDispatcher.prototype.admit = admit;
  }
}

describe('a member', () => {
  // These run last because their effects persist: the false clock makes mallory's channel messages
  // stale, the announcements supersede the real ones, and the jobs keep running.
  const last: readonly Topic[] = ['clock', 'announce', 'announce/sync', 'jobs/submit'];
  const first = (Object.keys(TOPIC_BUDGETS) as Topic[]).filter((topic) => !last.includes(topic));

  it.each([...first, ...last])('floods %s', async (topic) => {
    const row = TOPIC_ROWS[topic];
    const { direct, gossip } = world.mallory.node.network;
    const to = world.target.peerId;
    expect(row.via === 'request', 'has a response').toBe(TOPIC_BUDGETS[topic].response.bytes > 0);
    if (row.via === 'request') checkResponse(topic, row.response(next++, world));
    const request = (body: Uint8Array) =>
      direct.request(to, topic, body, 60_000).catch((thrown: unknown) => {
        // The handler may refuse the request, but not as malformed.
        const { code, message } = toBzzzError(thrown);
        expect(code, message).not.toMatch(/BAD_MESSAGE|INTERNAL|NOT_SUPPORTED|UNREACHABLE|TIMEOUT/);
      });
    await flood((numbers) => {
      const bodies = numbers.map((n) => row.request(n, world));
      const each = (send: (body: Uint8Array) => unknown) => Promise.all(bodies.map(send));
      return async () => {
        if (row.via === 'request' || row.via === 'send') await each(request);
        else {
          await sendUnacknowledged(topic, bodies.length, () =>
            each((body) =>
              row.via === 'note' ? direct.note(to, topic, body) : gossip.publish(topic, body),
            ),
          );
        }
      };
    }, row);
  });
});

it('the floods made the honest hosts read hostile responses', () => {
  const requests = [
    'mpc/propose',
    'mpc/fetch',
    'mpc/certs',
    'versions/new',
    'audit/seals',
    'dial/back',
  ];
  expect([...responses.keys()]).toEqual(expect.arrayContaining(requests));
});
