/**
 * `bzzz snapshot restore`: shows what a snapshot and a recovery key restore, and writes the data
 * directory. With `--hosts`, the owner also consents to the recovery of the roster and the keys.
 * @module
 */
import { createPrivateKey } from 'node:crypto';
import { pinOf } from '../../auth/listener/certificate.ts';
import { heldFile } from '../../backup/file-io.ts';
import {
  type HostState,
  identityOnly,
  restoreWarnings,
  wipeHostState,
} from '../../backup/host-state.ts';
import { SILENT } from '../../backup/read-keys.ts';
import { rosterDoubt } from '../../backup/roster-anchor.ts';
import { type SnapshotKey, someOf } from '../../backup/snapshot/contents.ts';
import {
  ambiguousNames,
  chooseState,
  hasSignedRetirement,
  hasSignedRules,
  hasUnknownHolder,
  hasUnprovenOwner,
} from '../../backup/snapshot/key-trust.ts';
import { hostOfRecoveryKey, openSnapshot, type Snapshot } from '../../backup/snapshot/read.ts';
import {
  checkTarget,
  restoreSnapshot,
  type SnapshotRestore,
} from '../../backup/snapshot/restore.ts';
import { planAccess } from '../../backup/snapshot/restore-access.ts';
import {
  distrustSource,
  doubtAbout,
  listedKey,
  openHostSeal,
} from '../../backup/snapshot/restore-host.ts';
import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { readRecoveryList } from '../../mpc/protection/protection.ts';
import type { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import type { RecoveryLine } from '../../mpc/protection/recovery-list.ts';
import { resolveCurrentOrFormer } from '../../roster/reference.ts';
import { dataDirPaths, prepareDataDir } from '../../storage/datadir.ts';
import { systemClock, systemRandom } from '../../system/system.ts';
import { withByteProgress } from '../terminal/byte-progress.ts';
import { confirm, requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { checkOneStdin } from '../terminal/input.ts';
import { readIdentities } from '../terminal/recovery-key-file.ts';
import { readRecoveryListFile } from '../terminal/recovery-list-file.ts';
import { fields } from '../terminal/text.ts';
import { restoreTarget } from './local-node.ts';
import { restorePrompt } from './prompts.ts';
import { type BoundList, bindOwnList } from './restore-list.ts';
import { listText, reviewKeys } from './texts/restore-text.ts';

export interface RestoreFlags {
  readonly identity: readonly string[];
  readonly hosts?: readonly string[];
  readonly recoveryList?: string;
  readonly strict?: boolean;
  readonly force?: boolean;
  readonly yes?: string;
}

const NOT_RESTORED = ['settings', 'audit logs', 'cached signatures', 'key stops'];

/** @throws NOT_FOUND or CONFLICT. */
function resolveHost({ chain: { view }, file }: Snapshot, name: string): PeerId {
  const members = [...view.members.values()];
  try {
    return resolveCurrentOrFormer(members, [...view.formerMembers.values()], name) as PeerId;
  } catch (thrown) {
    const { code, message, why = message } = toBzzzError(thrown);
    const hint = `run \`bzzz snapshot verify ${file}\` to list its hosts; specify any other by its peer ID`;
    throw new BzzzError(code, message, { why, hint });
  }
}

function resolveHosts(snapshot: Snapshot, names: readonly string[], self: PeerId): PeerId[] {
  const hosts = names.map((name) => resolveHost(snapshot, name));
  const refuse = (message: string): never => {
    throw new BzzzError('BAD_USAGE', message, {
      hint: 'list each persistent host that you restore once, and use the same list on all of them',
    });
  };
  for (const [i, peer] of hosts.entries()) {
    if (hosts.indexOf(peer) < i) refuse(`--hosts lists ${names[i]} twice`);
    if (snapshot.chain.view.members.get(peer)?.role !== 'persistent')
      refuse(`${names[i]} is not a persistent member in this snapshot`);
  }
  if (!hosts.includes(self))
    refuse(`the recovery key belongs to ${snapshot.nameOf(self)}, which is not in --hosts`);
  return hosts;
}

/** Returns the list to restore: the owners' lines if there are any, and otherwise the seal's list. */
export function listFor(
  snapshot: Snapshot,
  state: HostState,
  lines: readonly RecoveryLine[] | undefined,
): BoundList {
  if (lines === undefined) return { list: readRecoveryList(state.recoveryList), warnings: [] };
  const isDisputed = snapshot.hostSeals.get(state.peerId)?.state === 'disputed';
  return bindOwnList(lines, isDisputed ? [] : readRecoveryList(state.recoveryList), snapshot);
}

/** Opens and checks all inputs, and shows the recovery list. `resources` owns what it opens. */
async function prepare(
  context: Context,
  file: string,
  flags: RestoreFlags,
  resources: AsyncDisposableStack,
): Promise<SnapshotRestore> {
  const identities = await readIdentities(context, flags.identity, resources, { isHost: true });
  const keys = identities.map(({ key }) => key);
  const snapshot = await withByteProgress(context, 'verifying snapshot', (onProgress) =>
    openSnapshot(
      file,
      { signal: context.signal, onProgress },
      resources.use(heldFile(file)).source,
    ),
  );
  const [self, ...others] = new Set(
    identities.map((one) => hostOfRecoveryKey(snapshot, one.key.recipient, one.file)),
  );
  if (self === undefined || others.length > 0) {
    throw new BzzzError('BAD_USAGE', 'the recovery keys belong to different hosts', {
      hint: 'run the command once on each host, with only its own recovery key',
    });
  }
  const hosts = flags.hosts && resolveHosts(snapshot, flags.hosts, self);
  const state = resources.adopt(await openHostSeal(snapshot, self, keys), wipeHostState);
  const { recoveryList } = flags;
  const lines = recoveryList ? await readRecoveryListFile(recoveryList, context) : undefined;
  const bound = listFor(snapshot, state, lines);
  if (!context.json)
    context.io.err.write(listText(snapshot, self, bound.list, lines !== undefined));
  return checkRestore({ snapshot, state, hosts }, bound, keys, flags);
}

/** @throws CONFLICT if the owner's list omits members, unless `--no-strict` is given. */
function checkMembers(
  { file }: Snapshot,
  unlisted: string | undefined,
  isStrict: boolean,
): readonly string[] {
  if (unlisted === undefined) return [];
  const message = `${file} has members that your list omits: ${unlisted}`;
  if (!isStrict) return [message];
  throw new BzzzError('CONFLICT', message, {
    why: 'if they are not your hosts, the snapshot is forged',
    hint: 'use a list with their lines. Add --no-strict only if you recognize their peer IDs',
  });
}

/**
 * Returns a warning if the roster may be forged. A genuine one looks the same after a recovery that
 * this host missed, so the owner can override the refusal.
 * @throws CONFLICT instead, unless `--no-strict` is given.
 */
function checkRoster(
  snapshot: Snapshot,
  { peerId, rosterAnchor }: HostState,
  conflict: string | undefined,
  isStrict: boolean,
): readonly string[] {
  const why = conflict ?? rosterDoubt(snapshot.chain, peerId, rosterAnchor, snapshot.nameOf);
  if (why === undefined) return [];
  if (!isStrict) return [`the roster may be forged, unless you recovered it yourself: ${why}`];
  throw new BzzzError('CONFLICT', `cannot trust the roster in ${snapshot.file}`, {
    why,
    hint: `${distrustSource(snapshot)}. Add --no-strict only if your own \`bzzz roster recover\` or restore explains this`,
  });
}

/**
 * Returns warnings about keys that may be forged. Rules that are only older than this host's
 * receipt are never refused, because the saving host may have missed a change.
 * @throws CONFLICT if a key's rules, holders, name or retirement are in doubt, unless `--no-strict`
 * is given.
 */
export function checkKeyRules(
  { snapshot, hosts, access }: Pick<SnapshotRestore, 'snapshot' | 'hosts' | 'access'>,
  self: PeerId,
  isStrict: boolean,
): readonly string[] {
  const deps = { clusterId: snapshot.manifest.clusterId };
  const { view } = snapshot.chain;
  const unsigned: string[] = [];
  const outdated: string[] = [];
  const foreign: string[] = [];
  const retired: string[] = [];
  const live: SnapshotKey[] = [];
  for (const saved of snapshot.keys.values()) {
    const { key, retirement } = saved.entry;
    if (retirement !== undefined) {
      if (view.hardenedAt !== undefined && !hasSignedRetirement(saved, deps))
        retired.push(key.name);
      continue;
    }
    live.push(saved);
    if (hasUnknownHolder(saved.entry, view)) foreign.push(key.name);
    if (!hasSignedRules(saved, deps)) unsigned.push(key.name);
    else if (chooseState(saved, self, hosts === undefined, deps).needsReview)
      outdated.push(key.name);
  }
  const ambiguous = ambiguousNames(live, access.chain.at(-1)?.list);
  const unproven = live.flatMap(({ entry }) =>
    hasUnprovenOwner(entry, view) ? entry.key.name : [],
  );
  const doubts = [
    unsigned.length > 0 && `the holders did not sign the saved rules of ${someOf(unsigned)}`,
    retired.length > 0 && `too few holders signed the retirement of ${someOf(retired)}`,
    foreign.length > 0 && `a holder of ${someOf(foreign)} was never a member of the cluster`,
    unproven.length > 0 && `fewer than two current hosts confirm the owner of ${someOf(unproven)}`,
    ambiguous.length > 0 &&
      `several keys are named ${someOf(ambiguous)}, and the access list names none of them`,
  ].filter((text) => text !== false);
  const hint = distrustSource(snapshot);
  if (isStrict && doubts.length > 0)
    throw new BzzzError('CONFLICT', `cannot trust the key rules in ${snapshot.file}`, {
      why: doubts.join('; '),
      hint: `${hint}. Add --no-strict only if your own records explain this`,
    });
  return [
    ...doubts.map((why) => `${why}; ${hint}`),
    outdated.length > 0 &&
      `this host's receipts do not confirm the saved rules of ${someOf(outdated)}; unless a change was in progress or the host was offline, ${hint}`,
  ].filter((text) => text !== false);
}

/**
 * Decides how much of a host's seal to trust.
 * @throws CONFLICT if the list, the roster or a key's rules may be forged.
 */
export function checkRestore(
  { snapshot, state, hosts }: Pick<SnapshotRestore, 'snapshot' | 'state' | 'hosts'>,
  { list, conflict, unlisted, warnings: listWarnings }: BoundList,
  keys: readonly RecoveryKey[],
  { recoveryList: listFile, strict = true }: Pick<RestoreFlags, 'recoveryList' | 'strict'>,
): SnapshotRestore {
  const self = state.peerId;
  // The identity proves itself, but a forger would know the TLS key and the tokens. Doubt alone does
  // not refuse the seal, because a genuine snapshot is in doubt while the recovery list changes.
  const isDisputed = snapshot.hostSeals.get(self)?.state === 'disputed';
  const trusted = isDisputed ? identityOnly(state) : state;
  const access = planAccess(snapshot, trusted);
  const warnings = [
    ...checkRoster(snapshot, state, conflict, strict),
    ...checkMembers(snapshot, unlisted, strict),
    ...checkKeyRules({ snapshot, hosts, access }, self, strict),
    ...listWarnings,
  ];
  const own = listedKey(list, self, keys);
  const doubt = doubtAbout(snapshot, state);
  const isInDoubt = doubt !== undefined;
  if (own === undefined || (isInDoubt && !listFile)) {
    throw new BzzzError(
      'CONFLICT',
      `cannot trust the recovery list in ${listFile ?? snapshot.file}`,
      {
        why:
          own && isInDoubt
            ? doubt
            : `it does not have the given recovery key for ${snapshot.nameOf(self)}`,
        hint: listFile
          ? `check that line of your list. If it is correct, ${distrustSource(snapshot)}`
          : `pass your own copy of the list with --recovery-list FILE. If you were not changing the list, ${distrustSource(snapshot)}`,
      },
    );
  }
  const { tlsKey } = trusted;
  if (isInDoubt && tlsKey !== null) warnings.push(tlsKeyWarning(tlsKey, strict));
  return {
    snapshot,
    state: isInDoubt && strict ? { ...trusted, tlsKey: null } : trusted,
    access,
    isInDoubt,
    warnings,
    list,
    recoveryKeys: [own, ...keys],
    hosts,
  };
}

/** Unlike the tokens, which are suspended, the TLS key would be in use as soon as the daemon starts. */
function tlsKeyWarning(pem: Uint8Array, isLeftOut: boolean): string {
  let key: string;
  try {
    key = `the TLS key with the hash ${pinOf(createPrivateKey(Buffer.from(pem.buffer, pem.byteOffset, pem.length)))}`;
  } catch {
    key = 'the invalid TLS key'; // The parser's message may quote the key.
  }
  return isLeftOut
    ? `${key} may be forged, and is not restored; give each client a new link or certificate, or if you recognize the hash, repeat the command with --force --no-strict`
    : `${key} may be forged; unless you recognize the hash, delete http.key in the data directory before you start the daemon`;
}

function clusterWarnings({ snapshot: { manifest }, hosts }: SnapshotRestore): readonly string[] {
  return [
    ...manifest.problems.map((problem) => `the snapshot is incomplete: ${problem}`),
    hosts !== undefined &&
      manifest.files.versions > 0 &&
      'content that was deleted or purged after the snapshot returns; repeat each `bzzz rm --purge`',
  ].filter((text) => text !== false);
}

export function hostWarnings({
  snapshot,
  state,
  access,
  isInDoubt,
  warnings,
  hosts,
}: SnapshotRestore): readonly string[] {
  const { voters } = snapshot.chain.view;
  const { state: proof, isOutdated = false } = snapshot.hostSeals.get(state.peerId) ?? {};
  const abstains = hosts === undefined && voters.length > 1 && voters.includes(state.peerId);
  return [
    ...warnings,
    proof === 'disputed' && 'the TLS key and the API tokens may be forged, and are not restored',
    proof === 'unproven' &&
      'no key share vouches for the recovery list, the TLS key and the API tokens of this host',
    proof === 'proven' &&
      isInDoubt &&
      'the API tokens may be forged; unless you recognize the digest, create new ones instead of resuming them',
    proof === 'proven' &&
      isOutdated &&
      'the host seal is outdated, so it may contain tokens that were revoked before the snapshot',
    ...access.warnings,
    (isInDoubt || proof === 'unproven') &&
      access.chain.length > 0 &&
      "the access list may be forged; check the administrators' SSH keys in `bzzz resume --list`",
    abstains &&
      `this host will not vote until you run \`bzzz roster demote ${snapshot.nameOf(state.peerId)}\` on two hosts and restart this daemon`,
  ].filter((text) => text !== false);
}

async function askConsent(context: Context, cluster: string, yes?: string): Promise<void> {
  if (yes === undefined && (context.json || !context.interactive)) {
    throw new BzzzError('BAD_USAGE', 'the recovery was not confirmed', {
      why: 'nothing was changed',
      hint: `review the hosts and rules, then repeat the command with --yes ${cluster}`,
    });
  }
  const text = `Continue only if the other hosts are lost. If they still run, cluster ${cluster} will split.\n`;
  await requireName(context, yes, { text, subject: 'cluster', names: [cluster] });
}

export async function runRestore(
  context: Context,
  file: string,
  flags: RestoreFlags,
): Promise<void> {
  if (file === '-') {
    throw new BzzzError('BAD_USAGE', 'cannot restore a snapshot from standard input', {
      why: 'the whole snapshot is verified before it is read again',
      hint: 'save it to a file first',
    });
  }
  // On a terminal, each `-i -` has a prompt of its own.
  const identities = context.interactive ? new Set(flags.identity) : flags.identity;
  checkOneStdin([...identities, flags.recoveryList]);
  const { config, becomeOwner } = await restoreTarget(context, 'snapshot restore FILE -i - < KEY');
  await using resources = new AsyncDisposableStack();
  const restore = await prepare(context, file, flags, resources);
  becomeOwner();
  const { snapshot, state, hosts } = restore;
  const { clusterName: cluster, clusterId, createdAtMs, digest } = snapshot.manifest;
  const force = flags.force === true;
  await checkTarget(dataDirPaths(config.dataDir), snapshot, state.peerId);

  const warnings: string[] = [];
  const warn = (...texts: readonly string[]): void => {
    warnings.push(...texts);
    context.warn(texts);
  };
  const review = hosts && reviewKeys(context, snapshot, hosts);
  if (review && !context.json) context.io.err.write(review.text);
  warn(...(review?.warnings ?? []), ...clusterWarnings(restore), ...hostWarnings(restore));
  if (hosts !== undefined) await askConsent(context, cluster, flags.yes);
  else if (force) await confirm(context, flags.yes, () => restorePrompt(config.dataDir, cluster));

  const paths = await prepareDataDir(config.dataDir);
  const {
    replaced = null,
    unopened,
    skipped,
  } = await restoreSnapshot(paths, restore, {
    random: systemRandom,
    clock: systemClock,
    log: SILENT,
    nowMs: Date.now(),
    passphraseFile: config.keyPassphraseFile,
    force,
  });
  for (const [why, keys] of Map.groupBy(unopened, ([, reason]) => reason))
    warn(`cannot open this host's share of ${keys.map(([name]) => name).join(', ')}: ${why}`);
  warn(...skipped, ...restoreWarnings(state, config));
  const result = {
    host: snapshot.nameOf(state.peerId),
    peerId: state.peerId,
    cluster,
    clusterId,
    createdAt: new Date(createdAtMs).toISOString(),
    digest,
    keys: snapshot.keys.size,
    fileVersions: snapshot.manifest.files.versions,
    recoveryList: restore.list,
    hosts: hosts ?? null,
    recoveries: review?.plans ?? [],
    dataDir: paths.dir,
    replaced,
    notRestored: NOT_RESTORED,
    warnings,
  };
  const text = fields([
    [
      'restored',
      `${result.host}, ${counted(result.keys, 'key')}, ${counted(result.fileVersions, 'file version')}`,
    ],
    ['restored to', paths.dir],
    ...(replaced === null ? [] : [['old data moved to', replaced] as const]),
    ['not restored', NOT_RESTORED.join(', ')],
  ]);
  context.result(
    result,
    () => text,
    () => [paths.dir],
  );
  if (context.json || context.quiet) return;
  // With the key piped through ssh, there is no terminal.
  context.io.err.write(
    `next: ${hosts ? 'restore the other hosts with the same --hosts, ' : ''}start the daemon within an hour, and follow the steps that \`bzzz status\` lists; never run the original host again\n`,
  );
}
