/** Test helpers: audit logs on in-memory stores, with members that act as witnesses. */

import { AuditLog, type AuditLogOptions } from '../../src/audit/audit-log.ts';
import type { KeyDirectory, KeyIdentity } from '../../src/audit/key-references.ts';
import { AuditReader } from '../../src/audit/reader.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import { Witness } from '../../src/audit/witness.ts';
import type { ClusterId, PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { KeyValue, Signer } from '../../src/base/ports.ts';
import { MemoryNet } from '../support/memory-net.ts';
import { memoryKeyValue, quietLogger, type TestClock, testClock } from '../support/world.ts';

export const CLUSTER = 'ab'.repeat(32) as ClusterId;

export const event = (action: string, more: Partial<AuditEvent> = {}): AuditEvent => ({
  actor: 'owner',
  action,
  outcome: 'ok',
  key: 'release',
  ...more,
});

/** @param sessions the key of each session, by session id. */
export const directoryOf = (
  keys: readonly KeyIdentity[] = [],
  sessions: Readonly<Record<string, KeyIdentity>> = {},
): KeyDirectory => ({
  all: () => keys,
  byNameOrId: (text) => keys.filter(({ name, keyId }) => name === text || keyId === text),
  ofSession: (id) => Object.entries(sessions).find(([sid]) => sid.startsWith(id))?.[1],
});

/** One host's store, on which the log can be reopened after a crash or a stop. */
export class AuditHost {
  readonly map = new Map<string, Uint8Array>();
  readonly clock: TestClock;
  readonly signer: Signer;
  readonly checkpoints: Uint8Array[] = [];
  readonly witness: Witness;
  isFull = false;
  /** Called before each write and each scan. */
  busy: () => void = () => {};

  constructor(signer: Signer, net = new MemoryNet(), clock = testClock()) {
    this.signer = signer;
    this.clock = clock;
    this.witness = new Witness({
      isMember: () => true,
      kv: this.#kv('audit'),
      clusterId: CLUSTER,
      self: signer.peerId,
      clock,

      log: quietLogger,
      direct: net.join(signer.peerId).direct,
    });
  }

  open(options: AuditLogOptions = {}): Promise<AuditLog> {
    return AuditLog.open(options, {
      kv: this.#kv('audit'),
      node: this.#kv('node'),
      clusterId: CLUSTER,
      signer: this.signer,
      clock: this.clock,
      log: quietLogger,
      onCheckpoint: (checkpoint) => void this.checkpoints.push(checkpoint),
    });
  }

  reader(log: AuditLog, keys = directoryOf()): AuditReader {
    const { signer, clock, witness } = this;
    const kv = this.#kv('audit');
    return new AuditReader({ kv, clusterId: CLUSTER, signer, clock, log, witness, keys });
  }

  /** Sends all checkpoints to another member, one minute apart. */
  async sendCheckpoints(other: AuditHost): Promise<void> {
    for (const checkpoint of this.checkpoints) {
      this.witness.broadcast(checkpoint);
      await delivered();
      other.clock.advance(60_000);
    }
    await other.witness.idle();
  }

  #kv(name: string): KeyValue {
    const kv = memoryKeyValue(this.map).sub(name);
    const checked = <A extends unknown[]>(write: (...args: A) => Promise<void>) => {
      return async (...args: A): Promise<void> => {
        if (this.isFull) throw new BzzzError('DISK_FAILED', 'no space left on device');
        this.busy();
        return write(...args);
      };
    };
    const entries: KeyValue['entries'] = async function* (this: AuditHost, begin?: string) {
      yield* kv.entries(begin);
      this.busy();
    }.bind(this);
    const written = { put: checked(kv.put), batch: checked(kv.batch), del: checked(kv.del) };
    return { ...kv, ...written, entries };
  }
}

/** Waits until all appended events have been written. */
export const settle = async ({ clock }: AuditHost): Promise<void> => {
  clock.advance(20);
  for (let i = 0; i < 50; i++) await Promise.resolve();
};

/** Waits until all requests between the test hosts, and their responses, have arrived. */
export const delivered = async (): Promise<void> => {
  for (let i = 0; i < 10; i++) await new Promise((done) => setImmediate(done));
};

export const peerOf = ({ signer }: AuditHost): PeerId => signer.peerId;
