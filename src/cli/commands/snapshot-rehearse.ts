/**
 * `bzzz snapshot rehearse`: restores the hosts of the given recovery keys in a sandbox, as
 * `snapshot restore --hosts` would, tests their keys and stored files, and erases them.
 * @module
 */

import { heldFile } from '../../backup/file-io.ts';
import { wipeHostState } from '../../backup/host-state.ts';
import { hostOfRecoveryKey, openSnapshot, type Snapshot } from '../../backup/snapshot/read.ts';
import type { SnapshotRestore } from '../../backup/snapshot/restore.ts';
import { openHostSeal } from '../../backup/snapshot/restore-host.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { counted, joinNames, truncatedList } from '../../base/counted.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import { sizeText } from '../../base/size-text.ts';
import { Progress } from '../local-cluster/progress.ts';
import { checkFiles, type FilesReport } from '../rehearsal/check-files.ts';
import { checkKeys } from '../rehearsal/check-keys.ts';
import { failure, type Verdict, verdictInAdvance } from '../rehearsal/plan.ts';
import { Sandbox } from '../rehearsal/sandbox.ts';
import { withByteProgress } from '../terminal/byte-progress.ts';
import type { Context } from '../terminal/context.ts';
import { displayName } from '../terminal/file-arguments.ts';
import { checkOneStdin } from '../terminal/input.ts';
import { type Identity, readIdentities } from '../terminal/recovery-key-file.ts';
import { readRecoveryListFile } from '../terminal/recovery-list-file.ts';
import { fields, table } from '../terminal/text.ts';
import { checkRestore, hostWarnings, listFor } from './snapshot-restore.ts';
import { COMPLETE_IT, manifestJson } from './texts/snapshot-text.ts';

export interface RehearseFlags {
  readonly identity: readonly string[];
  readonly recoveryList?: string;
  readonly strict?: boolean;
}

interface KeyReport extends Verdict {
  readonly name: string;
  readonly keyId: KeyId;
  readonly suite: string;
}

const LISTED_NAMES = 5;
const TESTS = {
  signature: 'signed a test message',
  decryption: 'decrypted a test message',
  possession: 'proved possession of the shares',
} as const;

/** Opens and checks the host seal of each recovery key. `resources` wipes them. */
async function openHosts(
  context: Context,
  snapshot: Snapshot,
  identities: readonly Identity[],
  flags: RehearseFlags,
  resources: DisposableStack,
): Promise<readonly SnapshotRestore[]> {
  const byHost = Map.groupBy(identities, ({ key, file }) =>
    hostOfRecoveryKey(snapshot, key.recipient, file),
  );
  const hosts = [...byHost.keys()];
  const { recoveryList } = flags;
  const lines = recoveryList ? await readRecoveryListFile(recoveryList, context) : undefined;
  const restores: SnapshotRestore[] = [];
  for (const [host, own] of byHost) {
    const keys = own.map(({ key }) => key);
    const state = resources.adopt(await openHostSeal(snapshot, host, keys), wipeHostState);
    if (snapshot.chain.view.members.get(host)?.role !== 'persistent') {
      const message = `${snapshot.nameOf(host)} is not a persistent member in this snapshot`;
      throw new BzzzError('BAD_USAGE', message, { hint: 'omit its recovery key' });
    }
    restores.push(
      checkRestore({ snapshot, state, hosts }, listFor(snapshot, state, lines), keys, flags),
    );
  }
  return restores;
}

interface Findings {
  readonly verdicts: Map<KeyId, Verdict>;
  readonly warnings: string[];
}

/** Restores and starts the hosts, and adds a verdict for each key that has none. */
async function rehearse(
  snapshot: Snapshot,
  restores: readonly SnapshotRestore[],
  { verdicts, warnings }: Findings,
  progress: Progress,
): Promise<FilesReport> {
  await using sandbox = await Sandbox.create();
  const unopened = new Map<string, PeerId[]>();
  for (const restore of restores) {
    const host = restore.state.peerId;
    const name = snapshot.nameOf(host);
    progress.setStep(`restoring ${name}`);
    const outcome = await sandbox.restore(restore);
    const faults = [...outcome.skipped];
    for (const [why, keys] of Map.groupBy(outcome.unopened, ([, reason]) => reason)) {
      const names = keys.map(([key]) => key);
      faults.push(`cannot open its share of ${truncatedList(names, LISTED_NAMES)}: ${why}`);
      for (const key of names) unopened.set(key, [...(unopened.get(key) ?? []), host]);
    }
    warnings.push(...faults.map((text) => `${name}: ${text}`));
  }
  // Do not wait for a recovery that lacks shares.
  const hosts = restores.map(({ state }) => state.peerId);
  for (const [keyId, { entry, sets }] of snapshot.keys) {
    const lacking = unopened.get(entry.key.name);
    if (lacking === undefined || verdicts.has(keyId) || sets.length !== 1) continue;
    const opened = sets[0]?.seals.filter(
      ({ holder }) => hosts.includes(holder) && !lacking.includes(holder),
    );
    if ((opened?.length ?? 0) >= entry.key.threshold) continue;
    const names = joinNames(lacking.map(snapshot.nameOf));
    verdicts.set(keyId, failure(`cannot open the share of ${names}`));
  }

  progress.setStep('starting the hosts');
  await sandbox.start();
  const keys = [...snapshot.keys.values()]
    .map(({ entry }) => entry.key)
    .filter(({ keyId }) => !verdicts.has(keyId));
  const tested = await checkKeys(sandbox.nodes, keys, (step) => progress.setStep(step));
  for (const [keyId, verdict] of tested) verdicts.set(keyId, verdict);
  progress.setStep('reading the stored files');
  const [first] = sandbox.nodes;
  assert(first !== undefined, 'the command requires a recovery key');
  return await checkFiles(first.records, sandbox.unwrappers());
}

function keyReports({ keys }: Snapshot, verdicts: Findings['verdicts']): readonly KeyReport[] {
  return [...keys]
    .flatMap(([keyId, { entry }]) => {
      const verdict = verdicts.get(keyId);
      return verdict ? { name: entry.key.name, keyId, suite: entry.key.suite, ...verdict } : [];
    })
    .sort((a, b) => compareText(a.name, b.name));
}

function keysFailed(file: string, failed: readonly KeyReport[]): BzzzError {
  const causes = [...Map.groupBy(failed, ({ reason }) => reason)].map(([reason, keys]) => {
    const names = keys.map(({ name }) => name);
    return `${truncatedList(names, LISTED_NAMES)}: ${reason}`;
  });
  return new BzzzError(
    'INSUFFICIENT_PARTIES',
    `these recovery keys cannot restore ${counted(failed.length, 'key')} from ${file}`,
    {
      why: truncatedList(causes, LISTED_NAMES, '; '),
      hint: `add recovery keys with -i ${OFF_CLUSTER}, or use another snapshot; \`bzzz snapshot verify ${file}\` lists those that each key needs`,
    },
  );
}

/** Returns the reason to fail although the keys work, if there is one. */
function otherFailure({ file, manifest }: Snapshot, files: FilesReport): BzzzError | undefined {
  if (manifest.problems.length > 0) {
    const why = manifest.problems.join('; ');
    const message = `snapshot ${file} is intact but incomplete`;
    return new BzzzError('INSUFFICIENT_PARTIES', message, { why, hint: COMPLETE_IT });
  }
  // The number of versions can be lower, because a restored host finishes any compaction.
  if (files.missing === 0 && files.addresses >= manifest.files.addresses) return undefined;
  return new BzzzError('INSUFFICIENT_PARTIES', `not all stored files were restored from ${file}`, {
    why: `${files.addresses} of ${manifest.files.addresses} files are present; without content: ${joinNames(files.missingExamples) || 'none'}`,
    hint: 'check that $TMPDIR has free space, and try another snapshot',
  });
}

function reportText(
  { manifest }: Snapshot,
  hosts: readonly string[],
  keys: readonly KeyReport[],
  files: FilesReport,
): string {
  const versions = `${counted(files.versions, 'version')}, ${sizeText(files.bytes)}`;
  const head = fields([
    ['cluster', manifest.clusterName],
    ['created', new Date(manifest.createdAtMs).toISOString()],
    ['digest', manifest.digest],
    ['hosts', hosts.join(', ')],
    ['files', `${files.addresses} read back (${versions}), ${files.missing} missing`],
  ]);
  const rows = keys.map(({ name, suite, status, test, reason }) => [
    name,
    suite,
    status,
    [test && TESTS[test], reason].filter((text) => text !== null).join(', because ') || '-',
  ]);
  return `${head}\n${table(['KEY', 'SUITE', 'STATUS', 'DETAILS'], rows, Number.POSITIVE_INFINITY)}`;
}

export async function rehearseSnapshot(
  context: Context,
  file: string,
  flags: RehearseFlags,
): Promise<void> {
  if (file === '-') {
    throw new BzzzError('BAD_USAGE', 'cannot rehearse a snapshot from standard input', {
      why: 'the snapshot is read once for each host',
      hint: 'save it to a file first',
    });
  }
  checkOneStdin([...flags.identity, flags.recoveryList]);
  using resources = new DisposableStack();
  const identities = await readIdentities(context, flags.identity, resources);
  await using held = heldFile(file);
  const snapshot = await withByteProgress(context, 'verifying snapshot', (onProgress) =>
    openSnapshot(file, { signal: context.signal, onProgress }, held.source),
  );
  const restores = await openHosts(context, snapshot, identities, flags, resources);
  const { manifest, nameOf } = snapshot;
  const hosts = restores.map(({ state }) => state.peerId);

  const verdicts = new Map<KeyId, Verdict>();
  for (const [keyId, saved] of snapshot.keys) {
    const verdict = verdictInAdvance(saved, { clusterId: manifest.clusterId, hosts, nameOf });
    if (verdict !== undefined) verdicts.set(keyId, verdict);
  }
  const failedKeys = (): readonly KeyReport[] =>
    keyReports(snapshot, verdicts).filter(({ status }) => status === 'failed');
  const recoverable = snapshot.keys.size - verdicts.size;
  if (recoverable === 0 && failedKeys().length > 0) throw keysFailed(file, failedKeys());
  if (recoverable > 0) {
    const what = counted(recoverable, 'private key');
    context.warnAlways([`this machine sees enough shares to compute ${what}`]);
  }

  const warnings = [...manifest.warnings];
  for (const restore of restores) {
    const name = nameOf(restore.state.peerId);
    warnings.push(...hostWarnings(restore).map((text) => `${name}: ${text}`));
  }
  const progress = new Progress((line) => context.inform(line));
  resources.defer(() => progress.end());
  const files = await rehearse(snapshot, restores, { verdicts, warnings }, progress);
  const undecryptable = files.undecryptable.map(displayName);
  if (undecryptable.length > 0) {
    warnings.push(
      `these hosts cannot decrypt ${counted(undecryptable.length, 'file')}, so a restore also needs a reader's recovery key: ${truncatedList(undecryptable, LISTED_NAMES)}`,
    );
  }
  const failed = failedKeys();
  const error = failed.length > 0 ? keysFailed(file, failed) : otherFailure(snapshot, files);
  const keys = keyReports(snapshot, verdicts);
  const names = hosts.map(nameOf);
  context.result(
    { passed: !error, file, ...manifestJson(manifest), hosts: names, keys, files, warnings },
    () => reportText(snapshot, names, keys, files),
  );
  context.warn(warnings);
  if (error !== undefined) throw error;
}
