/** Test doubles for the ports: a manual clock, an in-memory store and disposable identities. */
import { generateKeyPairFromSeed } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { millis } from '../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../src/base/bytes.ts';
import { createSigner } from '../../src/base/envelope.ts';
import type { Clock, KeyValue, Logger, Random, Signer } from '../../src/base/ports.ts';
import type { PacksPort } from '../../src/mpc/runtime/ports.ts';
import { VirtualTime } from '../sim/time.ts';

export interface TestClock extends Clock {
  /** Advances the wall and monotonic clocks, and fires due timers in order. */
  advance(ms: number): void;
  /** Moves only the wall clock. */
  skew(ms: number): void;
}

export function testClock(startWallMs = Date.UTC(2026, 0, 1)): TestClock {
  const time = new VirtualTime();
  let wrongMs = 0;
  return {
    wallMs: () => startWallMs + wrongMs + time.now,
    now: () => millis(time.now),
    after: (ms, fn) => time.at(ms, fn),
    advance: (ms) => void time.run(ms),
    skew: (ms) => {
      wrongMs += ms;
    },
  };
}

export function memoryKeyValue(map: Map<string, Uint8Array> = new Map(), prefix = ''): KeyValue {
  return {
    get: async (key) => map.get(prefix + key),
    put: async (key, value) => void map.set(prefix + key, new Uint8Array(value)),
    del: async (key) => void map.delete(prefix + key),
    batch: async (ops) => {
      for (const op of ops) {
        if (op.type === 'put') map.set(prefix + op.key, new Uint8Array(op.value));
        else map.delete(prefix + op.key);
      }
    },
    async *entries(begin = '', from = begin) {
      const isAsked = (k: string): boolean => k.startsWith(prefix + begin) && k >= prefix + from;
      for (const key of [...map.keys()].filter(isAsked).sort()) {
        const value = map.get(key);
        if (value !== undefined) yield [key.slice(prefix.length), value] as const;
      }
    },
    sub: (name) => memoryKeyValue(map, `${prefix}${name}!`),
  };
}

/** Derives a key deterministically from a name. */
export async function testKey(name: string): Promise<Ed25519PrivateKey> {
  return generateKeyPairFromSeed('Ed25519', sha256(utf8Bytes(`test identity ${name}`)));
}

export async function testSigner(name: string): Promise<Signer> {
  return createSigner(await testKey(name));
}

/** A deterministic generator (SHA-256 in counter mode). For tests only. */
export function testRandom(seed: string): Random {
  let counter = 0;
  return {
    bytes(length) {
      const out = new Uint8Array(length);
      for (let at = 0; at < length; at += 32) {
        out.set(sha256(utf8Bytes(`${seed}/${counter++}`)).subarray(0, length - at), at);
      }
      return out;
    },
  };
}

export const quietLogger: Logger = {
  error: () => {},
  warn: () => {},
  info: () => {},
  debug: () => {},
  child: () => quietLogger,
};

/** An outlier detector that finds no slow peer. */
export const NONE_SLOW = { isSlow: (): boolean => false };

/** A record store that takes all results as single records. */
export const NO_PACKS: PacksPort = {
  isAvailable: () => false,
  publish: async (results) => results,
  missing: async (results) => results,
};
