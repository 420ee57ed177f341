/**
 * The layout of the data directory. Commands that only look for the socket load no more than this.
 * @module
 */
import { join } from 'node:path';

/** The files in a data directory. docs/reference/data-directory.md describes them. */
export interface DataDirPaths {
  readonly dir: string;
  /** This node's Ed25519 key, in libp2p's protobuf encoding. */
  readonly identityKey: string;
  readonly genesis: string;
  /** The invitation to join the cluster, which exists only until the node is admitted. */
  readonly invitation: string;
  /** The options of `init` or `join` that the daemon applies (pending-setup.ts). */
  readonly setup: string;
  /** The default directory of automatic snapshots. */
  readonly snapshots: string;
  readonly config: string;
  /** An empty marker: a daemon has loaded `config`, which must therefore exist. */
  readonly configLoaded: string;
  readonly socket: string;
  readonly db: string;
  readonly shareKey: string;
  /** The PEM key with which this host identifies itself to HTTP clients. */
  readonly httpKey: string;
  /**
   * The path at which temporary files for large messages are created. Each is unlinked once open.
   */
  readonly spool: string;
}

export const dataDirPaths = (dir: string): DataDirPaths => ({
  dir,
  identityKey: join(dir, 'identity.key'),
  genesis: join(dir, 'genesis.cbor'),
  invitation: join(dir, 'invitation'),
  setup: join(dir, 'setup.cbor'),
  snapshots: join(dir, 'snapshots'),
  config: join(dir, 'config.yaml'),
  configLoaded: join(dir, 'config.loaded'),
  socket: join(dir, 'control.sock'),
  db: join(dir, 'db'),
  shareKey: join(dir, 'share.key'),
  httpKey: join(dir, 'http.key'),
  spool: join(dir, 'spool'),
});
