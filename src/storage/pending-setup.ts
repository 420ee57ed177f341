/**
 * What `bzzz init` and `bzzz join` leave to the daemon: the options `--admin` and `--recovery`, and the
 * first entry of a new roster. The commands store them before the identity, so a host never exists
 * without them, and the daemon applies them (src/node/initial-setup.ts). A digest remains, to tell a
 * repeated command from a different one.
 * @module
 */

import { z } from 'zod';
import { createList, type SignedList } from '../access/list.ts';
import type { ClusterId } from '../base/brands.ts';
import { compareText, taggedHashHex } from '../base/bytes.ts';
import { check, decode, encode } from '../base/codec.ts';
import { corruptData } from '../base/corrupt-data.ts';
import { BzzzError } from '../base/errors.ts';
import type { RecoveryPublicKey } from '../mpc/protection/recovery-key.ts';
import { checkRecoveryLines, type RecoveryLine } from '../mpc/protection/recovery-list.ts';
import { type DataDirPaths, readPrivateFile, writePrivateFile } from './datadir.ts';
import { completeSetup } from './legacy.ts';

export interface Administrator {
  readonly name: string;
  /** The fingerprints of SSH keys. */
  readonly sshKeys: readonly string[];
}

export interface SetupChoices {
  /** The founder installs these administrators, and a joining host requires them. */
  readonly admins?: readonly Administrator[] | undefined;
  readonly recovery?: readonly RecoveryLine[] | undefined;
}

export interface ExpectedCluster {
  readonly admins: readonly Administrator[];
  /** The names and peer IDs in `--recovery`. A later `recovery set` does not change them. */
  readonly hosts: readonly string[];
}

/** The choices that the daemon has not applied yet. */
export interface PendingSetup {
  /** Empty if no option was given. */
  readonly digest: string;
  /** Set until the founder has hardened its new cluster. An empty roster could also be a lost one. */
  readonly isFounding?: true;
  readonly admins: readonly Administrator[];
  /** What the cluster must match for this host to join. Deleted on admission. */
  readonly expected?: ExpectedCluster;
  readonly recovery: readonly RecoveryLine[];
}

export const NO_SETUP: PendingSetup = { digest: '', admins: [], recovery: [] };

/** More than the largest access list and recovery list together. */
const MAX_BYTES = 262_144;

const adminsSchema = z.array(z.object({ name: z.string(), sshKeys: z.array(z.string()) }));

const setupSchema = z.strictObject({
  digest: z.string(),
  isFounding: z.literal(true).exactOptional(),
  admins: adminsSchema,
  expected: z.object({ admins: adminsSchema, hosts: z.array(z.string()) }).exactOptional(),
  recovery: z.array(z.object({ host: z.string(), recipient: z.string(), passKey: z.string() })),
});
const fileSchema = setupSchema.extend({ checksum: z.string() });

/**
 * For one administrator, this is the list that `bzzz access init` would install.
 * @throws BAD_REQUEST, TOO_LARGE.
 */
export function firstAccessList(
  admins: readonly Administrator[],
  clusterId: ClusterId,
): SignedList {
  const users = admins.map(({ name, sshKeys }) => ({
    name,
    admin: true,
    credentials: [...new Set(sshKeys)]
      .sort()
      .map((fingerprint) => ({ type: 'ssh', fingerprint }) as const),
    may: [],
    allow: [],
  }));
  return createList({ clusterId, serial: 1, parents: [], quorum: 1, keys: [], users });
}

/**
 * Validates the choices, so that the daemon cannot fail on them later.
 * @param self the name of this host, and its peer ID if it has one.
 * @returns undefined if there are none.
 * @throws BAD_REQUEST, TOO_LARGE.
 */
export function planSetup(
  { admins = [], recovery = [] }: SetupChoices,
  self: { readonly name: string; readonly peerId: string | undefined },
): PendingSetup | undefined {
  if (admins.length + recovery.length === 0) return undefined;
  const list = admins.length === 0 ? null : firstAccessList(admins, '0'.repeat(64) as ClusterId);
  checkRecoveryLines(recovery);
  const hosts = recovery.map(({ host }) => host);
  if (hosts.length > 0 && !hosts.some((host) => host === self.name || host === self.peerId)) {
    throw new BzzzError(
      'BAD_REQUEST',
      `the recovery list has no line for this host, ${self.name}`,
      {
        why: `it lists ${hosts.join(', ')}`,
        hint: `add the line that \`bzzz recovery keygen ${self.name} --out FILE\` prints on a trusted machine, or correct the name in the list or in the setting node.name`,
      },
    );
  }
  const lines = recovery.toSorted((a, b) => compareText(a.host, b.host));
  const digest = taggedHashHex('bzzz/setup/1', encode([list?.hash ?? null, lines]));
  return { digest, admins, recovery };
}

/** A joining host checks the administrators instead of installing them. */
export function forJoining(setup: PendingSetup): PendingSetup {
  const { admins, recovery } = setup;
  if (admins.length === 0) return setup;
  return { ...setup, admins: [], expected: { admins, hosts: recovery.map(({ host }) => host) } };
}

/** Hashes the setup as it is read back, without any fields that the schema drops. */
const checksumOf = (setup: object): string =>
  taggedHashHex('bzzz/setup-file/1', encode(check('pending setup', setupSchema, setup)));

/** @throws BAD_MESSAGE if the file is corrupt; DISK_FAILED. */
export async function loadPendingSetup(paths: DataDirPaths): Promise<PendingSetup | undefined> {
  const bytes = await readPrivateFile(paths.setup, MAX_BYTES);
  try {
    if (bytes === undefined) return undefined;
    const fields = decode('pending setup', z.looseObject({}), bytes, MAX_BYTES);
    const { checksum, ...setup } = check(
      'pending setup',
      fileSchema,
      completeSetup(fields, checksumOf),
    );
    if (checksum === checksumOf(setup)) return setup;
    throw new BzzzError('BAD_MESSAGE', 'checksum mismatch');
  } catch (thrown) {
    throw corruptData(
      paths.setup,
      thrown,
      'if this host already has its administrators and recovery list, move the file aside; otherwise move the data directory aside, and set up the host again',
    );
  }
}

/** Returns this host's own recovery key from the list in `--recovery`. */
export async function ownPendingKey(
  paths: DataDirPaths,
  name: string,
  peerId: string,
): Promise<RecoveryPublicKey | undefined> {
  const lines = (await loadPendingSetup(paths))?.recovery ?? [];
  const own =
    lines.find(({ host }) => host === peerId) ?? lines.findLast(({ host }) => host === name);
  return own && { recipient: own.recipient, passKey: own.passKey };
}

export const savePendingSetup = (paths: DataDirPaths, setup: PendingSetup): Promise<void> =>
  writePrivateFile(paths.setup, encode({ ...setup, checksum: checksumOf(setup) }), 'replace');

/** Loads the setup of an admitted host, and deletes the part that applied only to its admission. */
export async function setupAfterAdmission(paths: DataDirPaths): Promise<PendingSetup | undefined> {
  const setup = await loadPendingSetup(paths);
  if (setup?.expected === undefined) return setup;
  const { expected: _, ...rest } = setup;
  await savePendingSetup(paths, rest);
  return rest;
}

/** @throws ALREADY_INITIALISED unless the host was set up with the same choices. */
export async function checkRepeated(paths: DataDirPaths, setup: PendingSetup): Promise<void> {
  if ((await loadPendingSetup(paths))?.digest === setup.digest) return;
  if (setup.expected !== undefined) {
    throw new BzzzError('ALREADY_INITIALISED', 'this host has already joined with other options', {
      why: '--admin and --recovery apply only to a new host, so nothing was checked or changed',
      hint: 'omit them, and compare the fingerprints in `bzzz user ls` with `ssh-keygen -l -f FILE`',
    });
  }
  const isInit = setup.admins.length > 0;
  throw new BzzzError('ALREADY_INITIALISED', 'this host was already set up with other options', {
    why: `${isInit ? '--admin and --recovery apply' : '--recovery applies'} only to a new host, so nothing was changed`,
    hint: isInit
      ? 'use `bzzz access init` or `bzzz user add` for administrators, and `bzzz recovery set FILE`'
      : 'omit --recovery, and run `bzzz recovery add hosts.txt` on this host',
  });
}
