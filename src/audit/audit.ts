/**
 * Assembles a node's audit log from its three parts: the writer, the reader and the witness. The
 * witness exchanges checkpoints (signatures over a log's latest row) with other members, so that
 * tampering with a log can be detected.
 * @module
 */
import type { ClusterId, PeerId } from '../base/brands.ts';
import type { Direct, Env, KeyValue, Signer } from '../base/ports.ts';
import { AuditLog, type AuditLogOptions } from './audit-log.ts';
import type { KeyDirectory } from './key-references.ts';
import { AuditReader } from './reader.ts';
import { Witness } from './witness.ts';

export interface AuditDeps extends Pick<Env, 'clock' | 'log'> {
  /** The root of the node's store. */
  readonly store: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly isMember: (peer: PeerId) => boolean;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected'>;
  readonly keys: KeyDirectory;
}

export interface Audit {
  readonly log: AuditLog;
  readonly reader: AuditReader;
  readonly witness: Witness;
  /** Writes the remaining rows and signs a final checkpoint. */
  readonly close: () => Promise<void>;
}

/** @throws DISK_FAILED. */
export async function openAudit(
  options: AuditLogOptions,
  { store, ...deps }: AuditDeps,
): Promise<Audit> {
  const kv = store.sub('audit');
  const witness = new Witness({ ...deps, kv, self: deps.signer.peerId });
  const onCheckpoint = (checkpoint: Uint8Array): void => witness.broadcast(checkpoint);
  const log = await AuditLog.open(options, { ...deps, kv, node: store.sub('node'), onCheckpoint });
  const reader = new AuditReader({ ...deps, kv, log, witness });
  const close = async (): Promise<void> => {
    await witness.idle();
    await log.close();
  };
  return { log, witness, reader, close };
}
