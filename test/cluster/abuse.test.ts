/**
 * Misbehaving peers, both non-members and members, on every protocol of a real daemon. They send
 * garbage, a frame with a huge declared length, and a frame that never ends. The daemon must keep
 * serving other clients.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { generateKeyPair, privateKeyFromProtobuf } from '@libp2p/crypto/keys';
import { identify } from '@libp2p/identify';
import type { Libp2p, PrivateKey } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Epoch, Term } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import type { JobKind } from '../../src/election/jobs/types.ts';
import { jobRpc } from '../../src/election/jobs/wire.ts';
import { ELECTION_TOPIC, encodeMessage } from '../../src/election/wire.ts';
import { decodeGenesis } from '../../src/roster/genesis.ts';
import { BAD_STREAMS } from '../support/bad-streams.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import type { ScriptedMessage } from '../support/faulty/puppet.ts';
import { GAUGED, memoryOf } from '../support/load/gauge.ts';
import { addPatchedDaemon, patchedLaunchOptions, removeMember } from '../support/patched-daemon.ts';

let cluster: Cluster;
let prefix: string;
const target = (): TestNode => cluster.node(0);
/** The baseline for memory use: a share holder like the target that is not attacked. */
const spared = (): TestNode => cluster.node(2);

beforeAll(async () => {
  const launch = await patchedLaunchOptions();
  cluster = await Cluster.start(4, GAUGED, (i) => (i === 4 ? launch : undefined));
  const genesis = decodeGenesis(readFileSync(join(target().dataDir, 'genesis.cbor')));
  prefix = `bzzz/${genesis.tag}`;
  const holders = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  await target().json([
    ...['key', 'create', 'main', '--suite', 'ed25519', '--threshold', '2', '--parties', '3'],
    ...['--participants', holders],
  ]);
});
afterAll(() => cluster?.stop());

async function attacker(privateKey: PrivateKey): Promise<Libp2p> {
  return createLibp2p({
    privateKey,
    addresses: { listen: [] },
    transports: [tcp()],
    streamMuxers: [yamux()],
    connectionEncrypters: [noise()],
    connectionMonitor: { enabled: false },
    services: { identify: identify({ protocolPrefix: prefix }) },
  });
}

const serve = (text: string): Promise<unknown> =>
  new ControlClient({
    socketPath: join(cluster.node(1).dataDir, 'control.sock'),
    timeoutMs: 30_000,
  }).call('POST', '/v1/sign', {
    json: { key: 'main', message: Buffer.from(text).toString('hex') },
  });

/** Returns the live memory after garbage collection, in MiB. Resident size fluctuates too much. */
async function liveMemoryMib(node: TestNode): Promise<number> {
  const { heap, buffers } = await memoryOf(node);
  return heap + buffers;
}

const measureMemory = (): Promise<readonly number[]> =>
  Promise.all([target(), spared()].map(liveMemoryMib));

async function attackAll(key: PrivateKey): Promise<{ protocols: string[]; open: string[] }> {
  const dial = multiaddr(`/ip4/127.0.0.1/tcp/${target().port}/p2p/${target().peerId}`);
  let evil = await attacker(key);
  const open: string[] = [];
  try {
    const connection = await evil.dial(dial);
    const protocols = await until('identify', async () => {
      const { protocols: known } = await evil.peerStore.get(connection.remotePeer);
      return known.length > 3 ? known : undefined;
    });
    for (const protocol of protocols) {
      for (const [name, attack] of Object.entries(BAD_STREAMS)) {
        const label = `${protocol} ${name}`;
        try {
          if (evil.getConnections().length === 0) {
            // The daemon closed the connection. Reconnect, as a persistent attacker would.
            await evil.stop();
            evil = await attacker(key);
            await evil.dial(dial, { signal: AbortSignal.timeout(5_000) });
          }
          const stream = await evil.dialProtocol(dial, protocol, {
            signal: AbortSignal.timeout(5_000),
          });
          await attack(stream);
          const ended = await until(label, () => stream.status !== 'open', 35_000).catch(
            () => false,
          );
          if (ended === false) open.push(label);
          stream.abort(new Error('done'));
        } catch {
          // A stream that is refused counts as closed.
        }
      }
    }
    return { protocols, open };
  } finally {
    await evil.stop();
  }
}

describe('a hostile peer', () => {
  it.each([
    ['stranger', () => generateKeyPair('Ed25519')],
    [
      'member',
      async () => {
        const insider = cluster.node(3);
        await insider.kill();
        return privateKeyFromProtobuf(readFileSync(join(insider.dataDir, 'identity.key')));
      },
    ],
  ] as const)('%s: every protocol closes streams with invalid input', async (_who, key) => {
    // Warm up first, because the heap of a new process grows without any attack.
    for (let i = 0; i < 60; i++) await serve(`warm-up ${i} ${_who}`);
    const before = await measureMemory();
    const attack = attackAll(await key());
    let served = 0;
    const serving = (async () => {
      for (; ; served++) {
        await serve(`meanwhile ${served} ${_who}`);
        if (await Promise.race([attack.then(() => true), sleep(250, false)])) return;
      }
    })();
    const { protocols, open } = await attack;
    await serving;
    expect(protocols.length).toBeGreaterThanOrEqual(6);
    expect(open).toEqual([]);
    expect(served).toBeGreaterThan(2);
    expect(target().running).toBe(true);
    const grown = (await measureMemory()).map((mib, i) => mib - (before[i] ?? 0));
    const [attacked = 0, reference = 0] = grown.map(Math.round);
    console.log(JSON.stringify({ test: 'abuse', who: _who, served, attacked, reference }));
    // Both daemons served the same requests, so the difference is the cost of the attack.
    expect(attacked - reference).toBeLessThan(20);
    expect((await target().json<{ ready: boolean }>(['status'])).ready).toBe(true);
  });

  it('cannot block the control socket with garbage, a huge body or a slow request', async () => {
    const path = join(target().dataDir, 'control.sock');
    // Use a single write. A second write to a closed socket would discard the response.
    const talk = (output: string | Uint8Array): Promise<string> =>
      new Promise((done, fail) => {
        const socket = connect(path);
        let text = '';
        socket.on('data', (chunk) => (text += chunk));
        socket.once('close', () => done(text));
        // Closing a socket with unread data resets it. Treat the reset as the end of the response.
        socket.on('error', (error: NodeJS.ErrnoException) => {
          if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') fail(error);
        });
        socket.write(output);
      });
    const slow = talk('GET /v1/status HTTP/1.1\r\nHost: bzzz\r\nX-Slow: ');
    expect(await talk(Buffer.concat([randomBytes(512), Buffer.from('\r\n\r\n')]))).toMatch(
      /^HTTP\/1\.1 4\d\d|^$/,
    );
    const size = 64 * 1_048_576;
    const head = `POST /v1/sign HTTP/1.1\r\nHost: bzzz\r\nContent-Type: application/json\r\nContent-Length: ${size}\r\n\r\n`;
    expect(await talk(`${head}{"key":"`)).toMatch(/413/);
    expect((await target().json<{ ready: boolean }>(['status'])).ready).toBe(true);
    expect(await slow).toMatch(/408|^$/);
    expect(await target().log()).toMatch(/received an invalid HTTP request on the control socket/);
  });
});

describe('a faulty observer', () => {
  let observer: TestNode;
  beforeAll(async () => {
    observer = await addPatchedDaemon(cluster, 'faulty/puppet.ts', ['--role', 'observer']);
  });

  function begin(
    way: ScriptedMessage['way'],
    topic: string,
    bytes: Uint8Array,
    times: number,
  ): void {
    const output: ScriptedMessage = { way, topic, body: Buffer.from(bytes).toString('hex'), times };
    const file = join(observer.home, 'say');
    writeFileSync(`${file}.new`, JSON.stringify(output));
    renameSync(`${file}.new`, file);
  }
  const end = (): void => rmSync(join(observer.home, 'say'));
  const status = () => target().get<{ term: number; warnings: string[] }>('/v1/status');

  it('P3: is reported for a flood of forged announcements, in few log lines', async () => {
    const lines = (): number => readFileSync(target().logFile, 'utf8').split('\n').length;
    const before = lines();
    begin('send', 'announce/sync', encode([{ age: 0, sealed: randomBytes(64) }]), 50);
    await sleep(5_000);
    end();
    expect(lines() - before).toBeLessThan(50);
    expect((await status()).warnings.join()).toContain(observer.peerId);
  });

  it('cannot submit a refresh job for a key in which it has no role', async () => {
    await cluster.meshed();
    const submit = (kind: JobKind, id: string): void => {
      const job = { v: 1, term: 0 as Term, kind, id, subject: 'main' } as const;
      begin('send', jobRpc.submit.topic, jobRpc.submit.request.encode(job), 1);
    };
    submit('refresh', 'not-its-own');
    await sleep(1_000);
    submit('index', 'anybody-may');
    const jobs = await until('its other job is known', async () => {
      const ids = (await target().get<{ id: string }[]>('/v1/jobs')).map(({ id }) => id);
      return ids.includes('anybody-may') && ids;
    });
    end();
    expect(jobs).not.toContain('not-its-own');
  });

  it('E7: cannot prevent an election or its removal by repeatedly claiming the largest term', async () => {
    await cluster.meshed();
    const { term } = await status();
    const claim = { type: 'beat-reply', term: Number.MAX_SAFE_INTEGER as Term, round: 1 } as const;
    const rosterPosition = { rosterTerm: 0 as Term, epoch: 1 as Epoch };
    begin('note', ELECTION_TOPIC, encodeMessage({ ...claim, ...rosterPosition }), 1);
    await sleep(2_000);
    await until(
      'a leader steps down',
      async () => {
        await target().post('/v1/leader/step-down');
        return true;
      },
      60_000,
    );
    await removeMember(cluster.nodes, observer, 120_000);
    expect((await status()).term).toBeLessThan(term + 100);
  });
});
