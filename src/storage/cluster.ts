/**
 * Reads and writes the two files that tie a data directory to its cluster. The *genesis* is the
 * first record of the cluster's membership log, and its hash is the cluster id. The *invitation* is
 * kept until the cluster has admitted this node. Used by `bzzz init`, `bzzz join` and the daemon. A
 * data directory never moves to another cluster.
 * @module
 */

import { randomBytes } from 'node:crypto';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { utf8Bytes } from '../base/bytes.ts';
import { corruptData } from '../base/corrupt-data.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { withoutSpace } from '../base/file-text.ts';
import { LIMITS } from '../base/limits.ts';
import type { KeySource } from '../mpc/keys/keyfile.ts';
import { createGenesis, decodeGenesis, type Genesis } from '../roster/genesis.ts';
import { type Invitation, parseInvitation } from '../roster/invitation.ts';
import type { DataDirPaths } from './datadir.ts';
import { readPrivateFile, removePrivateFile, writePrivateFile } from './datadir.ts';

/** The files that the daemon loads from the data directory at startup. */
export interface NodeFiles {
  readonly paths: DataDirPaths;
  readonly key: Ed25519PrivateKey;
  /** Opens the shares, and the host's keys if they are encrypted. */
  readonly source: KeySource;
  readonly genesis: Genesis;
  /** Present until this node is admitted. */
  readonly invitation: Invitation | undefined;
}

/** Base32 needs 8 characters for 5 bytes, so twice the binary size is enough. */
const INVITATION_TEXT_BYTES = LIMITS.invitationBytes * 2;

/**
 * @returns undefined before `init` or `join`.
 * @throws BAD_MESSAGE if the file is corrupt.
 */
export async function loadGenesis(paths: DataDirPaths): Promise<Genesis | undefined> {
  const bytes = await readPrivateFile(paths.genesis, LIMITS.genesisBytes);
  try {
    return bytes && decodeGenesis(bytes);
  } catch (thrown) {
    throw corruptData(paths.genesis, thrown);
  }
}

/** The name and first member of a new cluster. */
export interface NewCluster {
  readonly cluster: string;
  readonly founder: PeerId;
  readonly founderName: string;
}

/**
 * Creates the genesis of a new cluster. Idempotent for the same cluster name.
 * @throws ALREADY_INITIALISED if the directory belongs to a cluster with another name; BAD_USAGE.
 */
export async function createCluster(
  paths: DataDirPaths,
  cluster: NewCluster,
): Promise<{ readonly genesis: Genesis; readonly created: boolean }> {
  const existing = await loadGenesis(paths);
  if (existing !== undefined) {
    if (existing.name !== cluster.cluster) throw alreadyInitialised(paths, existing);
    return { genesis: existing, created: false };
  }
  const genesis = createGenesis({
    name: cluster.cluster,
    salt: new Uint8Array(randomBytes(16)),
    founder: cluster.founder,
    founderName: cluster.founderName,
  });
  await writePrivateFile(paths.genesis, genesis.bytes, 'create');
  return { genesis, created: true };
}

const alreadyInitialised = (paths: DataDirPaths, existing: Genesis): BzzzError =>
  new BzzzError('ALREADY_INITIALISED', `${paths.dir} already belongs to cluster ${existing.name}`, {
    why: 'this host has already created or joined that cluster',
    hint: 'specify a different directory with --data-dir, or stop the daemon and move this directory aside if you no longer need it',
    details: { cluster: existing.name, clusterId: existing.clusterId },
  });

/**
 * @returns the directory's genesis, if it has one.
 * @throws ALREADY_INITIALISED if the directory belongs to another cluster than the invitation.
 */
export async function requireSameCluster(
  paths: DataDirPaths,
  invited: Genesis,
): Promise<Genesis | undefined> {
  const existing = await loadGenesis(paths);
  if (existing === undefined || existing.clusterId === invited.clusterId) return existing;
  const { name, clusterId } = existing;
  throw new BzzzError(
    'ALREADY_INITIALISED',
    `${paths.dir} already belongs to another cluster named ${name}`,
    {
      why: `its cluster ID is ${clusterId}, but the invitation is for ${invited.name} with the ID ${invited.clusterId}`,
      hint: 'if you set up this host by mistake, stop its daemon, move the directory aside and join again; otherwise, specify a different directory with --data-dir',
      details: { cluster: name, clusterId },
    },
  );
}

/**
 * Stores an invitation, which the daemon uses at its next start to request admission. Idempotent. A
 * new invitation for the same cluster replaces the old one.
 * @throws INVALID_INVITATION; ALREADY_INITIALISED if the directory belongs to another cluster.
 */
export async function acceptInvitation(paths: DataDirPaths, text: string): Promise<Invitation> {
  const invitation = parseInvitation(text);
  const existing = await requireSameCluster(paths, invitation.genesis);
  const plain = utf8Bytes(withoutSpace(text).toLowerCase());
  await writePrivateFile(paths.invitation, plain, 'replace');
  if (existing === undefined) {
    await writePrivateFile(paths.genesis, invitation.genesis.bytes, 'create');
  }
  return invitation;
}

/**
 * @returns the unused invitation, if there is one.
 * @throws INVALID_INVITATION if it is corrupt.
 */
export async function loadInvitation(paths: DataDirPaths): Promise<Invitation | undefined> {
  const bytes = await readPrivateFile(paths.invitation, INVITATION_TEXT_BYTES);
  try {
    return bytes && parseInvitation(new TextDecoder().decode(bytes));
  } catch (cause) {
    throw new BzzzError('INVALID_INVITATION', `${paths.invitation} is corrupt or truncated`, {
      why: errorText(cause),
      hint: 'move the file aside, and run `bzzz join INVITATION` again',
      cause,
    });
  }
}

/** Deletes the invitation once the node is admitted, because it contains a secret. */
export const dropInvitation = (paths: DataDirPaths): Promise<void> =>
  removePrivateFile(paths.invitation);
