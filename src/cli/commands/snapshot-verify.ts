/**
 * `bzzz snapshot verify`: checks a snapshot and lists its contents. With recovery keys it also opens
 * their seals, which is the only way to detect a holder that encrypted something else.
 * @module
 */

import type { Link } from '../../access/link.ts';
import type { SignedList } from '../../access/list.ts';
import { openHostState, wipeHostState } from '../../backup/host-state.ts';
import { type SnapshotKey, usableSet } from '../../backup/snapshot/contents.ts';
import {
  hostOfRecoveryKey,
  openSnapshot,
  readSnapshot,
  recipientsOf,
  type SnapshotContents,
} from '../../backup/snapshot/read.ts';
import { planAccess } from '../../backup/snapshot/restore-access.ts';
import { distrustSource } from '../../backup/snapshot/restore-host.ts';
import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { sourceName } from '../../base/pipes-shell.ts';
import { trustedLink } from '../../client/known-hosts.ts';
import { DECRYPT_OFFLINE, isUnreadable, unreadableText } from '../../ucxl/encrypted/unreadable.ts';
import { openSeals } from '../offline/sealed-shares.ts';
import { withByteProgress } from '../terminal/byte-progress.ts';
import type { Context } from '../terminal/context.ts';
import { checkOneStdin } from '../terminal/input.ts';
import { type Identity, readIdentities } from '../terminal/recovery-key-file.ts';
import { fields, table } from '../terminal/text.ts';
import { differenceFromLink } from './snapshot-login.ts';
import { COMPLETE_IT, manifestJson, manifestRows } from './texts/snapshot-text.ts';

export interface VerifyFlags {
  readonly identity?: readonly string[];
  readonly matchLogin?: boolean;
}

interface ListReport {
  readonly hash: string;
  readonly serial: number;
  readonly users: number;
}

const listReport = (signed: SignedList | undefined): ListReport | null =>
  signed
    ? { hash: signed.hash, serial: signed.list.serial, users: signed.list.users.length }
    : null;

/** The result of opening the seals of one recovery key. */
interface OpenedSeals {
  readonly file: string;
  readonly peerId: PeerId;
  readonly shares: number;
  readonly hostSeal: boolean;
  /** The list that this host would be restored with. */
  readonly accessList: ListReport | null;
  readonly faults: readonly string[];
}

interface KeyReport {
  readonly name: string;
  readonly keyId: string;
  readonly suite: string;
  readonly status: 'ok' | 'earlier' | 'insufficient' | 'retired';
  readonly epoch: number;
  readonly needed: number;
  readonly seals: readonly { readonly peerId: PeerId; readonly recipient: string }[];
}

interface HostReport {
  readonly name: string;
  readonly peerId: PeerId;
  readonly hostSeal: string;
  readonly recipients: readonly string[];
}

async function tryRecoveryKey(
  snapshot: SnapshotContents,
  { file, key }: Identity,
): Promise<OpenedSeals> {
  const peerId = hostOfRecoveryKey(snapshot, key.recipient, file);
  using opened = await openSeals(snapshot.keys.values(), peerId, key);
  const faults = [...opened.faults];
  const sealed = snapshot.hostSeals.get(peerId);
  let hostSeal = false;
  let accessList: ListReport | null = null;
  if (sealed?.recipient === key.recipient) {
    try {
      const state = await openHostState(key, sealed.seal);
      wipeHostState(state);
      hostSeal = state.peerId === peerId;
      if (!hostSeal) faults.push('host seal: it has the identity of another host');
      else if (sealed.state !== 'disputed')
        accessList = listReport(planAccess(snapshot, state).chain.at(-1));
    } catch (thrown) {
      faults.push(`host seal: ${errorText(thrown)}`);
    }
  }
  return { file, peerId, shares: opened.shares.length, hostSeal, accessList, faults };
}

function keyReport(found: SnapshotKey): KeyReport {
  const { name, keyId, suite, sid } = found.entry.key;
  const usable = usableSet(found);
  const set = usable ?? found.sets[0];
  const { key } = (set ?? found).entry;
  const restorable = key.sid === sid ? 'ok' : 'earlier';
  const live = usable === undefined ? 'insufficient' : restorable;
  const status = found.entry.retirement === undefined ? live : 'retired';
  const seals = (set?.seals ?? []).map(({ holder, recipient }) => ({ peerId: holder, recipient }));
  return { name, keyId, suite, status, epoch: key.epoch, needed: key.threshold, seals };
}

function hostReports(snapshot: SnapshotContents): HostReport[] {
  const recipients = recipientsOf(snapshot);
  return [...new Set([...snapshot.chain.view.members.keys(), ...recipients.keys()])].map(
    (peerId) => ({
      name: snapshot.nameOf(peerId),
      peerId,
      hostSeal: snapshot.hostSeals.get(peerId)?.state ?? 'missing',
      recipients: [...(recipients.get(peerId) ?? [])],
    }),
  );
}

function reportText(
  context: Context,
  { manifest, nameOf, accessLists }: SnapshotContents,
  { hosts, keys, opened }: { hosts: HostReport[]; keys: KeyReport[]; opened: OpenedSeals[] },
): string {
  const openedRows = opened.map(({ file, peerId, shares, hostSeal }) => {
    const what = `${counted(shares, 'share')}${hostSeal ? ' and the host seal' : ''}`;
    return ['opened', `${what} of ${nameOf(peerId)}, with ${sourceName(file)}`] as const;
  });
  const saved = listReport(accessLists.at(-1));
  const listText = (list: ListReport | null): string =>
    list
      ? `version ${list.serial} (${context.id(list.hash)}), ${counted(list.users, 'user')}`
      : 'none';
  const listRows = [
    ...(saved ? [['access list', listText(saved)] as const] : []),
    ...opened
      .filter(({ hostSeal, accessList }) => hostSeal && accessList?.hash !== saved?.hash)
      .map(
        ({ peerId, accessList }) =>
          [`access list of ${nameOf(peerId)}`, listText(accessList)] as const,
      ),
  ];
  const hostRows = hosts.flatMap(({ name, peerId, hostSeal, recipients }) =>
    (recipients.length === 0 ? ['none'] : recipients).map((recipient) => [
      name,
      context.id(peerId),
      hostSeal,
      recipient,
    ]),
  );
  const keyRows = keys.map(({ name, keyId, suite, status, needed, seals }) => {
    const holders = seals
      .map(({ peerId }) => nameOf(peerId))
      .sort()
      .join(', ');
    return [
      name,
      context.id(keyId),
      suite,
      status,
      holders === '' ? '-' : `${needed} of ${holders}`,
    ];
  });
  // Shortened recipients or lists of hosts would be useless.
  const width = Number.POSITIVE_INFINITY;
  return [
    fields([
      ...manifestRows(manifest),
      ['saved by', nameOf(manifest.savedBy)],
      ...openedRows,
      ...listRows,
    ]),
    table(['HOST', 'PEER ID', 'HOST SEAL', 'RECOVERY KEY'], hostRows, width),
    table(['KEY', 'KEY ID', 'SUITE', 'STATUS', 'RECOVERY KEYS NEEDED'], keyRows, width),
  ].join('\n');
}

/** Counts the files that no member can read, and those of them that no host seal opens either. */
function unreadableFiles({ fileReaders, chain, hostSeals }: SnapshotContents) {
  const all = fileReaders.filter((one) =>
    isUnreadable(one, (host) => chain.view.members.has(host)),
  );
  const withoutSeal = fileReaders.filter((one) => !one.some((host) => hostSeals.has(host))).length;
  const warnings = [
    all.length > 0 &&
      `${unreadableText(all.length)}; list them with \`bzzz ls --unreadable\`, and ${DECRYPT_OFFLINE}`,
    withoutSeal > 0 &&
      `this snapshot cannot decrypt ${counted(withoutSeal, 'file')}, because it has no host seal of a reader; keep any earlier snapshot that has one`,
  ].filter((text) => text !== false);
  return { counts: { withoutReader: all.length, withoutSeal }, warnings };
}

async function* stdinOf({ io }: Context): AsyncGenerator<Uint8Array> {
  for await (const part of io.stdin) yield typeof part === 'string' ? Buffer.from(part) : part;
}

async function linkOfLogin(context: Context): Promise<Link> {
  const login = await context.asUser().login();
  if (login !== undefined) return trustedLink(login);
  throw new BzzzError('BAD_USAGE', '--match-login requires a login', {
    hint: "run it on a machine that logged in before the failure; otherwise use --full instead, and compare the peer IDs with your records or with another host's snapshot",
  });
}

/** @throws CONFLICT if the snapshot is of another cluster, or has a host that the link lacks. */
function checkAgainst(link: Link, snapshot: SnapshotContents): void {
  const why = differenceFromLink(snapshot, link);
  if (why === undefined) return;
  throw new BzzzError('CONFLICT', `snapshot ${snapshot.file} does not match your login`, {
    why,
    hint: `if you have changed the hosts, use a snapshot and a login from after that change; otherwise ${distrustSource(snapshot)}`,
  });
}

export async function verifySnapshot(
  context: Context,
  path: string,
  { identity: keyFiles = [], matchLogin = false }: VerifyFlags,
): Promise<void> {
  if (path === '-' && context.io.stdin.isTTY === true) {
    throw new BzzzError('BAD_USAGE', 'cannot read a snapshot from a terminal', {
      hint: 'specify a file, or redirect the input',
    });
  }
  checkOneStdin([path, ...keyFiles]);
  const link = matchLogin ? await linkOfLogin(context) : undefined;
  using cleanup = new DisposableStack();
  const identities = await readIdentities(context, keyFiles, cleanup);
  const snapshot = await withByteProgress<SnapshotContents>(
    context,
    'verifying snapshot',
    (onProgress) => {
      const options = { signal: context.signal, onProgress };
      return path === '-'
        ? readSnapshot('stdin', stdinOf(context), options)
        : openSnapshot(path, options);
    },
  );
  if (link !== undefined) checkAgainst(link, snapshot);
  const opened: OpenedSeals[] = [];
  for (const identity of identities) opened.push(await tryRecoveryKey(snapshot, identity));
  const { file } = snapshot;
  const { counts: encryptedFiles, warnings } = unreadableFiles(snapshot);
  const manifest = { ...snapshot.manifest, warnings: [...snapshot.manifest.warnings, ...warnings] };
  const byName = (a: { name: string }, b: { name: string }): number => compareText(a.name, b.name);
  const hosts = hostReports(snapshot).sort(byName);
  const keys = [...snapshot.keys.values()].map(keyReport).sort(byName);
  const failed = opened.find(({ faults }) => faults.length > 0);
  const valid = failed === undefined && manifest.problems.length === 0;
  const accessList = listReport(snapshot.accessLists.at(-1));
  context.result(
    { valid, file, ...manifestJson(manifest), encryptedFiles, accessList, hosts, keys, opened },
    (report) => reportText(context, snapshot, report),
  );
  context.warn(manifest.warnings);
  if (failed !== undefined) {
    const seals = counted(failed.faults.length, 'invalid seal');
    throw new BzzzError(
      'SHARE_CORRUPT',
      `${file} has ${seals} from ${snapshot.nameOf(failed.peerId)}`,
      {
        why: failed.faults.slice(0, 3).join('; '),
        hint: 'keep your earlier snapshots; if a new one has the same fault, replace that host',
      },
    );
  }
  if (link !== undefined && !context.json && !context.quiet)
    context.io.err.write('the cluster and its hosts match your login\n');
  if (valid) return;
  throw new BzzzError('INSUFFICIENT_PARTIES', `snapshot ${file} is intact but incomplete`, {
    why: manifest.problems.join('; '),
    hint: COMPLETE_IT,
  });
}
