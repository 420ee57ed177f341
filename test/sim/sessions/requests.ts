/**
 * Simulated client requests (sign, create, refresh, reshare and repair), with checks on their
 * responses.
 */

import { sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { parsePath } from '../../../src/threshold/derivation/path.ts';
import { deriveKey } from './derive.ts';
import { verifyEcdsa } from './ecdsa/curves.ts';
import type { Host } from './host.ts';
import { HAS_BURSTS } from './mode.ts';
import type { Process } from './process.ts';
import { SUITE_NAME } from './suite.ts';
import type { World } from './world.ts';

export interface ClientRequest {
  readonly what: string;
  readonly host: Host;
  readonly process: Process;
  readonly sentAt: number;
  readonly key: KeyInfo | undefined;
  readonly message: Uint8Array | undefined;
  readonly path: string | undefined;
  /** On the host's monotonic clock. */
  readonly deadline: number;
  readonly abort: AbortController;
  /** The result: a signature in hex, or a key id. */
  response: string | undefined;
  /** The address of a signature. */
  address?: string | null;
  /** The error code if the request failed. */
  error: string | undefined;
}

export const messageOf = (n: number): Uint8Array => utf8Bytes(`message ${n}`);

/** The rate limit of the keys. Only a fault makes a requester exceed it. */
export const PER_MINUTE = 600;

interface SignOptions {
  readonly path?: string | undefined;
  readonly fresh?: boolean;
  readonly timeoutMs?: number;
}

/** Requests a signature. The outcome is recorded in the returned object. */
export function requestSignature(
  world: World,
  process: Process,
  key: KeyInfo,
  message: Uint8Array,
  { path, fresh = false, timeoutMs = world.plan.ttlMs }: SignOptions = {},
): ClientRequest {
  const text = Buffer.from(message).toString().replace(/\.+$/, '...');
  const what = `"${text}"${path === undefined ? '' : ` at ${path}`}: signature of ${key.name} by`;
  const deadline = process.clock().now() + timeoutMs;
  const call: ClientRequest = { ...newRequest(process, what), key, message, path, deadline };
  const { signal } = call.abort;
  const request = { key: key.keyId, message, path, fresh, timeoutMs };
  const work = process.party?.sign(request, signal).then((document) => {
    checkSignature(world, call, document.signature, document.signers);
    call.address = document.address;
    return document.signature;
  });
  return track(world, call, work);
}

/** Requests a new key held by `parties`. */
export function requestKey(
  world: World,
  process: Process,
  threshold: number,
  parties: readonly Host[],
): ClientRequest {
  const name = `key-${world.unique()}`;
  const call = newRequest(process, `key ${name} from`);
  const request = {
    name,
    suite: SUITE_NAME,
    threshold,
    timeoutMs: world.plan.ttlMs,
    participants: parties.map(({ id }) => id),
    ...(HAS_BURSTS && { limits: { perMinute: PER_MINUTE } }),
  };
  const work = process.party?.createKey(request, call.abort.signal).then(({ keyId }) => keyId);
  return track(world, call, work);
}

/** Requests new shares for the same holders and threshold. */
export function requestRefresh(world: World, process: Process, key: KeyInfo): ClientRequest {
  const call = newRequest(process, `refresh of ${key.name} by`);
  const request = { key: key.keyId, timeoutMs: world.plan.ttlMs };
  const work = process.party?.changeKey(request, call.abort.signal);
  return track(
    world,
    call,
    work?.then(({ keyId, epoch }) => `${keyId.slice(0, 8)} ${epoch}`),
  );
}

/** Requests a reshare to other parties or another threshold. */
export function requestReshare(
  world: World,
  process: Process,
  key: KeyInfo,
  threshold: number,
  parties: readonly Host[],
): ClientRequest {
  const to = `${threshold} of ${parties.map(({ name }) => name).join()}`;
  const call = newRequest(process, `reshare of ${key.name} to ${to} by`);
  const request = {
    key: key.keyId,
    threshold,
    timeoutMs: world.plan.ttlMs,
    participants: parties.map(({ id }) => id),
  };
  const work = process.party?.changeKey(request, call.abort.signal);
  return track(
    world,
    call,
    work?.then(({ keyId, epoch }) => `${keyId.slice(0, 8)} ${epoch}`),
  );
}

/** Requests a rule that limits the size of messages. */
export function requestSizeLimit(
  world: World,
  process: Process,
  key: KeyInfo,
  messageBytes: number,
): ClientRequest {
  const call = newRequest(process, `size limit for ${key.name} by`);
  const request = { key: key.keyId, limits: { messageBytes }, timeoutMs: world.plan.ttlMs };
  const work = process.party?.changeRules(request, call.abort.signal);
  return track(
    world,
    call,
    work?.then(({ keyId }) => keyId.slice(0, 8)),
  );
}

/** Requests the repair of a host's lost share. */
export function requestRepair(
  world: World,
  process: Process,
  key: KeyInfo,
  victim: Host,
): ClientRequest {
  const what = `repair of ${key.name} on ${victim.name} by`;
  const call = newRequest(process, what);
  const request = { key: key.keyId, peer: victim.id, timeoutMs: world.plan.ttlMs };
  const work = process.party?.repairKey(request, call.abort.signal);
  return track(
    world,
    call,
    work?.then(({ keyId }) => keyId.slice(0, 8)),
  );
}

function newRequest(process: Process, what: string): ClientRequest {
  const { host, world } = process;
  return {
    what: `${what} ${host.name}`,
    host,
    process,
    sentAt: world.now,
    key: undefined,
    message: undefined,
    path: undefined,
    deadline: Number.POSITIVE_INFINITY,
    abort: new AbortController(),
    response: undefined,
    error: undefined,
  };
}

function track(
  world: World,
  call: ClientRequest,
  work: Promise<string> | undefined,
): ClientRequest {
  world.trace(call.host, `<- ${call.what}`);
  world.requests.push(call);
  work?.then(
    (response) => {
      call.response = response;
      world.checker.stats.signatures += call.key === undefined ? 0 : 1;
      world.trace(call.host, `-> ${call.what}: ${response.slice(0, 16)}`);
    },
    (thrown: unknown) => {
      const { code, message } = toBzzzError(thrown);
      call.error = code;
      world.checker.stats.failures++;
      world.trace(call.host, `-> ${call.what}: ${code} ${message}`);
      if (code === 'INTERNAL') world.caught(thrown);
    },
  );
  return call;
}

/**
 * S2: a returned signature must be valid for this message, key and path, and come from the key's holders.
 */
function checkSignature(
  world: World,
  call: ClientRequest,
  signature: string,
  signers: readonly string[],
): void {
  const { key, message, path = 'm' } = call;
  if (key === undefined || message === undefined) return;
  const suite = world.suites.get(key.suite);
  const bytes = new Uint8Array(Buffer.from(signature, 'hex'));
  const isSet = ({ parties, threshold }: KeyInfo): boolean => {
    const holders = signers.filter((peer) => parties.some(({ peerId }) => peerId === peer));
    return holders.length === threshold && signers.length === threshold;
  };
  const valid =
    suite?.use === 'frost'
      ? suite.verify(deriveKey(key, parsePath(key.suite, path)).publicKey, message, bytes)
      : verifyEcdsa(key.suite, key.groupKey, 'sha256', message, bytes);
  // The key may have been reshared since the request was made.
  if (valid && (isSet(key) || world.checker.epochs(key.keyId).some(isSet))) return;
  const hash = toHex(sha256(message)).slice(0, 8);
  world.checker.fail('S2', `the response for ${hash} is not a signature by key ${key.name}`);
}
