/** Limits and eviction in the listener's connection pools. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { beforeEach, expect, it } from 'vitest';
import {
  CONNECTION_RATE_LIMITS,
  ConnectionRateLimiter,
} from '../../src/auth/listener/connection-rate.ts';
import { Connections } from '../../src/auth/listener/connections.ts';
import type { TokenGrant } from '../../src/auth/scope.ts';
import { testClock } from '../support/world.ts';

const POOL = 32;
const clock = testClock(0);
let rateLimiter: ConnectionRateLimiter;
let connections: Connections;
let served: number;
let ports = 0;

beforeEach(() => {
  rateLimiter = new ConnectionRateLimiter(CONNECTION_RATE_LIMITS);
  connections = new Connections(POOL, { rateLimiter, clock });
  served = 0;
});

function open(remoteAddress: string, isTls = true): Socket {
  const socket = Object.assign(new EventEmitter(), {
    remoteAddress,
    remotePort: ports++,
    destroyed: false,
    destroy() {
      socket.destroyed = true;
      socket.emit('close');
    },
  });
  connections.add(socket as unknown as Socket, isTls, () => served++);
  return socket as unknown as Socket;
}

const openMany = (count: number, from: string): Socket[] =>
  Array.from({ length: count }, () => open(from));

const grantOf = (token: string): TokenGrant => ({
  token,
  actor: token,
  may: [],
  ended: new AbortController().signal,
});

function pass(ms: number): void {
  for (let passed = 0; passed < ms; passed += 25) clock.advance(25);
}

it('starts queued handshakes at the rate limit, and eventually drops the rest', () => {
  connections = new Connections(1_024, { rateLimiter, clock });
  const sockets = openMany(200, '10.0.0.1');
  expect(served).toBe(20);
  pass(2_100);
  expect(served).toBe(30);
  pass(8_000);
  expect([served, sockets.filter(({ destroyed }) => destroyed).length]).toEqual([70, 130]);
});

it('evicts new connections from unknown addresses before those from an authenticated one', () => {
  rateLimiter.markAuthenticated('10.0.0.7', clock.now());
  const known = open('10.0.0.7');
  const flood = openMany(10 * POOL, '10.0.0.1');
  expect(known.destroyed).toBe(false);
  expect(flood.filter(({ destroyed }) => !destroyed)).toHaveLength(POOL - 1);
});

it('evicts a flood without TLS before the waiting handshakes of another address', () => {
  connections = new Connections(128, { rateLimiter, clock });
  for (let i = 0; i < 128; i++) open('10.0.0.1', false);
  const burst = openMany(2 * CONNECTION_RATE_LIMITS.burst, '10.0.0.7');
  expect(burst.filter(({ destroyed }) => destroyed)).toHaveLength(0);
  expect(connections.sockets).toHaveLength(128);
});

it('limits connections per token and in total, and evicts no authenticated one', () => {
  rateLimiter.markAuthenticated('10.0.0.7', clock.now());
  const show = (token: string): boolean =>
    connections.authenticated(open('10.0.0.7'), grantOf(token));
  for (const token of ['a', 'b', 'c', 'd']) {
    const keptAlive = Array.from({ length: POOL }, () => show(token));
    expect(keptAlive.filter(Boolean)).toHaveLength(POOL / 2);
    expect(() => show(token)).toThrow(`the token ${token} has too many open connections`);
  }
  expect(() => show('e')).toThrow('this host has too many open connections');
  expect(connections.sockets).toHaveLength(4 * POOL + 5);
});
