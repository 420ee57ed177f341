/**
 * Test helpers for the resolver: record kinds with real signatures, and an in-memory store that can
 * return forged data.
 */
import type { PeerId } from '../../src/base/brands.ts';
import { sha256, toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { openEnvelope } from '../../src/base/envelope.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Signer } from '../../src/base/ports.ts';
import {
  type Found,
  type GetOptions,
  type Namespace,
  type PutOptions,
  type PutOutcome,
  type RecordStore,
  type Stored,
  UNCERTAIN,
} from '../../src/dht/store.ts';
import type { RecordKind } from '../../src/ucxl/kinds.ts';
import { recordNamespaces } from '../../src/ucxl/namespaces.ts';
import { parseProtocolAddress } from '../../src/ucxl/protocol-addresses.ts';
import type { RecordRules } from '../../src/ucxl/records.ts';
import { Resolver, type ResolverOptions } from '../../src/ucxl/resolver.ts';
import { quietLogger, type TestClock, testClock, testSigner } from '../support/world.ts';

export const CLUSTER = 'lab';
export const PROPOSAL_TIME = '2026-01-01T00:00:00.000Z';
const DOMAIN = 'bzzz/test-record/1';

/** A body signed by `author`. */
export const signBody = (author: Signer, text: string): Uint8Array =>
  author.seal(DOMAIN, utf8Bytes(text));

/** A proposal's session id, which is its hash. */
export const sessionOf = (body: Uint8Array): string => toHex(sha256(body));

/** Like a proposal: the address contains the hash of the body. */
export const proposalKind: RecordKind = {
  name: 'proposal',
  cardinality: 'one',
  maxBytes: 8_192,
  matches: (address) => parseProtocolAddress(address)?.record === 'proposal',
  verify(address, bytes) {
    const { signer } = openEnvelope(DOMAIN, bytes);
    const parsed = parseProtocolAddress(address);
    if (parsed?.record !== 'proposal' || parsed.sessionId !== sessionOf(bytes)) {
      throw new BzzzError('BAD_MESSAGE', 'proposal of another session');
    }
    return { writer: signer, type: 'application/vnd.test.proposal', time: PROPOSAL_TIME };
  },
};

/** Like a certificate: several bodies can be valid. Here, any signed body is. */
export const certificateKind: RecordKind = {
  name: 'certificate',
  cardinality: 'one',
  maxBytes: 131_072,
  matches: (address) => parseProtocolAddress(address)?.record === 'certificate',
  verify: (_address, bytes) => ({
    writer: openEnvelope(DOMAIN, bytes).signer,
    type: 'application/vnd.test.certificate',
  }),
};

/** Like a result: one candidate per author, whose payload names the request. */
export const resultKind: RecordKind = {
  name: 'result',
  cardinality: 'perAuthor',
  maxBytes: 4_096,
  matches: (address) => parseProtocolAddress(address)?.record === 'result',
  verify(address, bytes) {
    const { signer, payload } = openEnvelope(DOMAIN, bytes);
    const parsed = parseProtocolAddress(address);
    const text = new TextDecoder().decode(payload);
    if (parsed?.record !== 'result' || !text.startsWith(parsed.requestId)) {
      throw new BzzzError('BAD_MESSAGE', 'result of another request');
    }
    return { writer: signer, type: 'application/vnd.test.result' };
  },
};

export const signers = await Promise.all(['ada', 'bea', 'cyd'].map(testSigner));
/** More authors than a candidate set can hold. */
export const crowd = await Promise.all(
  Array.from({ length: 20 }, (_, i) => testSigner(`crowd${i}`)),
);
export const nonMember = await testSigner('stranger');

const known = new Set<PeerId>([...signers, ...crowd].map((signer) => signer.peerId));

export const rules: RecordRules = {
  kinds: [proposalKind, certificateKind, resultKind],
  isKnown: (peer) => known.has(peer),
};

export const hashOf = (text: string): string => toHex(sha256(utf8Bytes(text)));

/** Looks up a namespace by name. */
export function namespaceOf(name: string, ofRules: RecordRules = rules): Namespace {
  const found = recordNamespaces(ofRules).find((ns) => ns.name === name);
  if (found === undefined) throw new Error(`no namespace ${name}`);
  return found;
}

/** An in-memory store. Set `respond` to forge its data, and `delay` to slow it down. */
export class MemoryStore implements RecordStore {
  readonly values = new Map<string, Uint8Array>();
  readonly gets: { readonly key: string; readonly options: GetOptions }[] = [];
  readonly puts: { readonly key: string; readonly options: PutOptions }[] = [];
  respond: ((key: string, honest: Uint8Array | undefined) => Uint8Array | undefined) | undefined;
  delay: Promise<void> | undefined;
  failure: BzzzError | undefined;
  /** The `majority` that merging reads report. */
  majority = true;
  /** Whether enough replicas respond to conclude that a record does not exist. */
  certain = true;
  /** Whether writes reach the disks of subscribers. */
  hasReplica = false;
  readonly #listeners = new Set<(stored: Stored) => void>();
  readonly #rules: RecordRules;

  constructor(ofRules: RecordRules = rules) {
    this.#rules = ofRules;
  }

  async put(
    namespace: string,
    suffix: string,
    value: Uint8Array,
    options: PutOptions = {},
  ): Promise<PutOutcome> {
    const key = `${namespace}/${suffix}`;
    this.puts.push({ key, options });
    const rule = namespaceOf(namespace, this.#rules);
    rule.validate(suffix, value);
    const before = this.values.get(key);
    this.values.set(key, before === undefined ? value : rule.merge(suffix, before, value));
    if (this.hasReplica) for (const listener of this.#listeners) listener({ namespace, suffix });
    if (this.failure !== undefined) throw this.failure;
    return { ack: 'quorum', holders: [signers[0]!.peerId], pending: 0 };
  }

  async get(namespace: string, suffix: string, options: GetOptions = {}) {
    const key = `${namespace}/${suffix}`;
    this.gets.push({ key, options });
    const honest = this.values.get(key);
    if (this.delay !== undefined) await this.delay;
    if (this.failure !== undefined) throw this.failure;
    const value = this.respond === undefined ? honest : this.respond(key, honest);
    if (value === undefined) return this.certain ? undefined : UNCERTAIN;
    const heard = options.merge === true ? { majority: this.majority } : {};
    return { value, source: 'dht', holders: [signers[1]!.peerId], ...heard } satisfies Found;
  }

  async provide(): Promise<never> {
    throw new Error('no resolver provides content');
  }

  findProviders(): never {
    throw new Error('no resolver looks for providers');
  }

  subscribe(listener: (stored: Stored) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async probe(): Promise<never> {
    throw new Error('no resolver probes its store');
  }

  async close(): Promise<void> {}
}

export interface World {
  readonly store: MemoryStore;
  readonly clock: TestClock;
  readonly resolver: Resolver;
  readonly warnings: object[];
}

export function world(
  options: ResolverOptions = {},
  store = new MemoryStore(),
  ofRules: RecordRules = rules,
): World {
  const clock = testClock();
  const warnings: object[] = [];
  const logger = { ...quietLogger, warn: (fields: object) => void warnings.push(fields) };
  const self = signers[0]!.peerId;
  const resolver = new Resolver(options, { store, rules: ofRules, clock, log: logger, self });
  return { store, clock, resolver, warnings };
}

/** Returns the BzzzError that `fn` throws. Fails if it does not throw. */
export async function errorOf(fn: () => unknown): Promise<BzzzError> {
  try {
    await fn();
  } catch (thrown) {
    if (thrown instanceof BzzzError) return thrown;
    throw thrown;
  }
  throw new Error('nothing was thrown');
}
