/**
 * Sorts calls into *lanes*. Each lane has its own queue, connections and latency on each host, so one
 * kind of work cannot starve another, and a host whose writes are slow can still serve reads. Pure.
 * @module
 */
import type { HostRequest } from './host.ts';
import { type CallKind, isKeyOperation } from './retry-policy.ts';

export type Lane =
  | 'key'
  | 'approval'
  | 'write'
  | 'read'
  | 'consistent'
  | 'other'
  | 'upload'
  | 'download'
  | 'stream'
  | 'lease';

/** The calls that share a queue. */
export interface Flow {
  readonly lane: Lane;
  /** The key that a call in the lane `key` uses, if it is known. */
  readonly key: string | undefined;
}

/**
 * The flow of a signature or decryption once a host has said that it needs approvals. It may wait for
 * hours, so it must not hold a slot that its key's other calls need.
 */
export const APPROVAL_FLOW: Flow = { lane: 'approval', key: undefined };

/**
 * The most connections in use to one host. Without `approval`, which only logins use, their sum is below
 * the 256 connections of a control socket. Those that can take long stay within a token's limits on the daemon.
 */
export const LANE_LIMITS: Readonly<Record<Lane, number>> = {
  key: 64,
  /** More than a host lets one user wait for, so that it refuses the excess at once. */
  approval: 48,
  write: 32,
  read: 24,
  consistent: 16,
  other: 16,
  upload: 16,
  download: 16,
  stream: 64,
  lease: 6,
};

/** The most calls of one lane in flight on one host, including riders. It is a token's limit for key operations. */
export const MAX_RUNNING = 128;

/** The most calls of one lane, running or queued, on all hosts together. Each takes about 9 kB. */
export const MAX_CALLS = 16_384;

/** Larger content is replicated in blocks, with progress reports. */
export const INLINE_BYTES = 32_768;

/** Whether the calls of a lane are so alike that their duration says something about the host. */
export const isUniform = (lane: Lane): boolean =>
  lane === 'key' || lane === 'write' || lane === 'read' || lane === 'consistent';

export interface LaneCall extends Pick<HostRequest, 'method' | 'path' | 'body'> {
  readonly kind: CallKind;
  readonly isStream?: boolean;
}

export function laneOf({ kind, method, path, body, isStream }: LaneCall): Lane {
  // The wait for a lock is a long poll, and must not delay the renewal of another.
  if (isStream || path === '/v1/locks/acquire') return 'stream';
  if (path.startsWith('/v1/locks/')) return 'lease';
  if (path.startsWith('/v1/records/content?')) return 'download';
  if (kind === 'read') return /[?&]consistent=true/.test(path) ? 'consistent' : 'read';
  if (kind === 'write')
    return body && ('size' in body ? body.size : body.length) > INLINE_BYTES ? 'upload' : 'write';
  return kind === 'sign' || isKeyOperation(method, path) ? 'key' : 'other';
}
