/** The ssh-agent on a real socket, in front of a fake node. */

import { chmod, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { AuditEvent } from '../../../src/audit/row.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Service } from '../../../src/base/ports.ts';
import { createAgent } from '../../../src/frontends/ssh-agent/agent.ts';
import { AgentFrameDecoder, encodeFrame } from '../../../src/frontends/ssh-agent/frames.ts';
import { encodeIdentities, encodeSignature } from '../../../src/frontends/ssh-agent/protocol.ts';
import { agentPath } from '../../../src/frontends/ssh-agent/sockets.ts';
import type { SignRequest } from '../../../src/mpc/api/requests.ts';
import type { SignResponse } from '../../../src/mpc/api/responses.ts';
import { REQUESTS_PER_TURN } from '../../../src/system/limits/meter.ts';
import { EventLog } from '../../../src/system/log/events.ts';
import { nextTurn, systemClock } from '../../../src/system/system.ts';
import { fakeApi } from '../../api/fake-api.ts';
import { fakeNode, KEY as KEY_RESPONSE, SIGNED } from '../../api/fake-node.ts';
import { bind, fileHash, KEY, LIST, login, plainLogin, signing } from './messages.ts';

type Sign = (request: SignRequest, signal: AbortSignal) => Promise<SignResponse>;

const FAILURE = Uint8Array.of(5);
const SUCCESS = Uint8Array.of(6);
const LISTED = encodeIdentities([{ publicKey: KEY, name: 'release' }]);

let dir: string;
let agent: Service;
let sign: Sign;
let auditEvents: AuditEvent[];
let warnings: { readonly message: string; readonly fields: object }[];
let events: EventLog;
/** The agent's timers, which the tests fire by hand. */
let timers: Set<() => void>;

function make(control = join(dir, 'control.sock')): Service {
  const key = { ...KEY_RESPONSE, purpose: 'ssh', publicKey: Buffer.from(KEY).toString('hex') };
  const node = fakeNode();
  node.set('keys', () => [key]);
  node.set('sign', (...all) => sign(...(all as Parameters<Sign>)));
  const quiet = (): void => {};
  const warn = (fields: object, message: string): void => void warnings.push({ fields, message });
  const log = { error: warn, warn, info: quiet, debug: quiet, child: () => log };
  const after = (_ms: number, fire: () => void): (() => void) => {
    timers.add(fire);
    return () => timers.delete(fire);
  };
  return createAgent([{ path: control, access: 'owner' }], {
    api: fakeApi(node, (event) => void auditEvents.push(event)),
    events,
    log,
    clock: { ...systemClock, after },
  });
}

beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-agent-'));
  sign = async () => ({ ...SIGNED, signature: '11'.repeat(64) });
  [auditEvents, warnings, events, timers] = [[], [], new EventLog(systemClock), new Set()];
  agent = make();
  await agent.start();
  // Forget the timer that checks the socket file.
  timers.clear();
});
afterEach(async () => {
  await agent.stop();
  await rm(dir, { recursive: true, force: true });
});

class Client {
  readonly socket: Socket;
  readonly closed: Promise<void>;
  readonly #frames = new AgentFrameDecoder();

  constructor() {
    this.socket = connect(join(dir, 'agent.sock'));
    this.socket.on('error', () => {});
    this.closed = new Promise((done) => this.socket.once('close', () => done()));
  }

  /** Returns the next response. Rejects if the connection closes first. */
  async next(): Promise<Uint8Array> {
    for (;;) {
      const frame = this.#frames.next();
      if (frame !== undefined) return frame;
      const chunk = await new Promise<Uint8Array>((done, fail) => {
        this.socket.once('data', done);
        this.socket.once('close', () => fail(new Error('closed')));
      });
      this.#frames.push(chunk);
    }
  }

  request(frame: Uint8Array): Promise<Uint8Array> {
    this.socket.write(encodeFrame(frame));
    return this.next();
  }
}

async function firstEvent(): Promise<Readonly<Record<string, unknown>> | undefined> {
  const queue = events.subscribe(0);
  for await (const next of queue) {
    events.release(queue);
    return next.kind === 'item' ? next.value.data : undefined;
  }
  return undefined;
}

describe('the agent', () => {
  it('refuses a login with an invalid signature only for clients that try every key', async () => {
    sign = async () => {
      throw new BzzzError('REFUSED_BY_POLICY', 'the signing rules do not allow this user');
    };
    const client = new Client();
    expect(await client.request(signing(plainLogin()))).toEqual(FAILURE);
    await client.request(LIST);
    const invalid = encodeSignature(new Uint8Array(64));
    expect(await client.request(signing(plainLogin()))).toEqual(invalid);
    // A key that was stopped after the client had listed it.
    expect(await client.request(signing(plainLogin(), new Uint8Array(51)))).toEqual(invalid);
    expect(auditEvents.map(({ outcome }) => outcome)).toEqual(['refused', 'refused', 'refused']);
    expect(await client.request(signing(fileHash()))).toEqual(FAILURE);
    expect(await client.request(signing(login()))).toEqual(FAILURE);
    await client.request(bind(false));
    expect(await client.request(signing(plainLogin()))).toEqual(FAILURE);
  });

  it('lists keys and signs for several clients', async () => {
    const [one, other] = [new Client(), new Client()];
    expect(await one.request(LIST)).toEqual(LISTED);
    expect((await other.request(signing(login())))[0]).toBe(14);
    expect((await one.request(signing(fileHash())))[0]).toBe(14);
    expect(auditEvents.map(({ actor, key, outcome }) => [actor, key, outcome])).toEqual([
      ['owner', 'release', 'ok'],
      ['owner', 'release', 'ok'],
    ]);
    one.socket.destroy();
    other.socket.destroy();
  });

  it('queues a signature while the event loop lags and many other requests are running', async () => {
    let started = 0;
    sign = () => {
      started++;
      return new Promise(() => {});
    };
    const second = new Client();
    await second.request(LIST);
    const others = Array.from({ length: 100 }, () => new Client());
    for (const { socket } of others) socket.write(encodeFrame(signing(login())));
    await expect.poll(() => started).toBe(others.length);

    second.socket.write(encodeFrame(signing(fileHash())));
    const blocker = new Int32Array(new SharedArrayBuffer(4));
    for (let turn = 0; turn < 5; turn++) {
      Atomics.wait(blocker, 0, 0, 400);
      await nextTurn();
    }
    expect(started).toBe(others.length);
    await expect.poll(() => started, { timeout: 10_000 }).toBe(others.length + 1);
    for (const { socket } of [...others, second]) socket.destroy();
  });

  it('marks a cached signature in the audit log', async () => {
    const client = new Client();
    for (const cached of [false, true]) {
      sign = async () => ({ ...SIGNED, signature: '11'.repeat(64), cached });
      await client.request(signing(fileHash()));
    }
    expect(auditEvents.map(({ details }) => details?.cached)).toEqual([undefined, true]);
    client.socket.destroy();
  });

  it('yields to the event loop between pipelined requests', async () => {
    const client = new Client();
    const flood = Array.from({ length: 200 }, () => encodeFrame(signing(utf8Bytes('not for ssh'))));
    client.socket.write(Buffer.concat(flood));
    let mostInOneTurn = 0;
    while (auditEvents.length < flood.length) {
      const before = auditEvents.length;
      await nextTurn();
      mostInOneTurn = Math.max(mostInOneTurn, auditEvents.length - before);
    }
    expect(mostInOneTurn).toBeLessThanOrEqual(2 * REQUESTS_PER_TURN);
    client.socket.destroy();
  });

  it('responds to pipelined requests in order', async () => {
    const client = new Client();
    client.socket.write(
      Buffer.concat([LIST, Uint8Array.of(19), bind(true), LIST].map(encodeFrame)),
    );
    const responses = [await client.next(), await client.next(), await client.next()];
    expect(responses).toEqual([LISTED, FAILURE, SUCCESS]);
    expect(await client.next()).toEqual(LISTED);
    client.socket.destroy();
  });

  it('applies a session-bind to its own connection only', async () => {
    const [bound, free] = [new Client(), new Client()];
    expect(await bound.request(bind(true))).toEqual(SUCCESS);
    expect(await bound.request(signing(fileHash()))).toEqual(FAILURE);
    expect((await free.request(signing(fileHash())))[0]).toBe(14);
    expect(auditEvents[0]).toMatchObject({ outcome: 'refused', details: { form: 'ssh-sig' } });
    bound.socket.destroy();
    free.socket.destroy();
  });

  it('publishes the reason for a refusal as an event', async () => {
    sign = async () => {
      throw new BzzzError('REFUSED_BY_POLICY', 'too many holders refused', { why: 'not today' });
    };
    const client = new Client();
    expect(await client.request(signing(login()))).toEqual(FAILURE);
    expect(await firstEvent()).toMatchObject({
      reason: 'too many holders refused: not today',
      key: 'release',
      form: 'ssh-login',
    });
    expect(auditEvents).toMatchObject([
      { outcome: 'refused', details: { code: 'REFUSED_BY_POLICY' } },
    ]);
    client.socket.destroy();
  });

  it('aborts the request of a client that disconnects', async () => {
    const decided = Promise.withResolvers<AbortSignal>();
    sign = (_, signal) => {
      decided.resolve(signal);
      return new Promise(() => {});
    };
    const client = new Client();
    client.socket.write(encodeFrame(signing(login())));
    const signal = await decided.promise;
    expect(signal.aborted).toBe(false);
    const gone = new Promise((done) => signal.addEventListener('abort', done));
    client.socket.destroy();
    await gone;
  });

  it('disconnects at once on invalid framing', async () => {
    for (const bytes of ['GET / HTTP/1.1\r\n\r\n', '\0\0\0\0', '\xff\xff\xff\xff']) {
      const client = new Client();
      client.socket.write(Buffer.from(bytes, 'latin1'));
      await client.closed;
    }
  });

  it('disconnects a client that never completes its frame, even if bytes trickle in', async () => {
    const client = new Client();
    const seen = new Set<() => void>();
    for (const byte of [0, 0, 0, 9, 13]) {
      client.socket.write(Uint8Array.of(byte));
      while (timers.size === 0) await new Promise(setImmediate);
      await new Promise((done) => setTimeout(done, 5));
      for (const timer of timers) seen.add(timer);
    }
    expect(seen.size).toBe(1);
    for (const fire of seen) fire();
    await client.closed;
  });

  it('disconnects a client that floods it while a signature is pending', async () => {
    sign = () => new Promise(() => {});
    const client = new Client();
    client.socket.write(encodeFrame(signing(login())));
    const flood = setInterval(() => client.socket.write(new Uint8Array(65_536)), 1);
    await client.closed;
    clearInterval(flood);
  });

  it('does not buffer responses for a client that does not read them', async () => {
    const client = new Client();
    client.socket.pause();
    const asks = Buffer.concat(Array.from({ length: 2_000 }, () => encodeFrame(LIST)));
    const flood = setInterval(() => client.socket.write(asks), 1);
    // The input limit is reached long before all responses are written.
    await new Promise((done) => client.socket.once('error', done));
    clearInterval(flood);
  });

  it('refuses the 257th connection, and still serves the others', async () => {
    const clients = Array.from({ length: 256 }, () => new Client());
    expect(await Promise.all(clients.map((one) => one.request(LIST)))).toHaveLength(256);
    await new Client().closed;
    expect(warnings.map(({ message }) => message)).toEqual([expect.stringMatching(/too many/)]);
    expect(await clients[9]?.request(LIST)).toEqual(LISTED);
    for (const { socket } of clients) socket.destroy();
  });
});

describe("the agent's socket", () => {
  it('has mode 0600, and is removed when the agent stops', async () => {
    const path = join(dir, 'agent.sock');
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    const client = new Client();
    await client.request(LIST);
    await agent.stop();
    await client.closed;
    await expect(stat(path)).rejects.toThrow('ENOENT');
  });

  it('is named after the control socket, in the same directory', () => {
    expect(agentPath('/run/bzzz/control.sock')).toBe('/run/bzzz/agent.sock');
    expect(agentPath('/run/user/7/bzzz.sock')).toBe('/run/user/7/bzzz-agent.sock');
    expect(agentPath('/srv/bzzz')).toBe('/srv/bzzz-agent');
  });

  it.each([
    ['the path is too long', async () => join(dir, `${'x'.repeat(100)}.sock`), /too long/],
    ['another daemon has it', async () => join(dir, 'control.sock'), /another process/],
    [
      'a file is there',
      async () => {
        await writeFile(join(dir, 'b-agent.sock'), 'mine');
        return join(dir, 'b.sock');
      },
      /not a socket/,
    ],
  ])('is skipped with a warning if %s', async (_, place, reason) => {
    const second = make(await place());
    await second.start();
    expect(warnings).toMatchObject([{ fields: { error: expect.stringMatching(reason) } }]);
    await second.stop();
    const client = new Client();
    expect(await client.request(LIST)).toEqual(LISTED);
    client.socket.destroy();
  });

  it('replaces a stale socket', async () => {
    await agent.stop();
    const path = join(dir, 'agent.sock');
    const left = createServer().listen(join(dir, 'other'));
    await new Promise((done) => left.once('listening', done));
    // Closing the server unlinks only its original path.
    await import('node:fs/promises').then((fs) => fs.rename(join(dir, 'other'), path));
    await new Promise((done) => left.close(done));
    await chmod(path, 0o600);
    agent = make();
    await agent.start();
    expect(warnings).toEqual([]);
    const client = new Client();
    expect(await client.request(LIST)).toEqual(LISTED);
    client.socket.destroy();
  });
});
