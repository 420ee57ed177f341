/**
 * `bzzz backup verify`: checks that a set of backups has a threshold of shares of one link for every
 * key that is not retired.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { counted, joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import type { SuiteName } from '../../threshold/suite-names.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import type { Context } from '../terminal/context.ts';
import { failureLines } from '../terminal/failure-text.ts';
import { table } from '../terminal/text.ts';
import { findKey, type KeyShares, type ShareSet, usableLink } from './share-set.ts';
import { closestLink, missingHolders, tooFewShares } from './shortfall.ts';
import { readSources } from './sources.ts';

export interface VerifyOptions {
  readonly passphraseFile?: readonly string[];
  /** The names or ids of the keys to check. By default, all are checked. */
  readonly key?: readonly string[];
}

interface KeyReport {
  readonly name: string;
  readonly keyId: KeyId;
  readonly suite: SuiteName;
  readonly publicKey: string;
  /** `earlier`: only a link before the newest one has enough shares. */
  readonly status: 'ok' | 'earlier' | 'insufficient' | 'retired';
  readonly newestEpoch: number;
  /** The epoch of the link that the remaining fields describe. */
  readonly epoch: number;
  readonly found: number;
  readonly needed: number;
  readonly missing: readonly PeerId[];
}

function keyReport(found: KeyShares): KeyReport {
  const usable = usableLink(found);
  const link = usable ?? closestLink(found);
  const { name, keyId, suite, groupKey, epoch: newestEpoch } = found.newest.key;
  const age = usable === found.links[0] ? 'ok' : 'earlier';
  const status = usable === undefined ? 'insufficient' : age;
  return {
    name,
    keyId,
    suite,
    publicKey: toHex(suiteOf(suite).publicKeyBytes(groupKey)),
    status: found.isRetired ? 'retired' : status,
    newestEpoch,
    epoch: link.key.epoch,
    found: link.shares.length,
    needed: link.key.threshold,
    missing: missingHolders(link),
  };
}

/** Names the keys to which one message applies. */
function keyList(names: readonly string[]): string {
  const shown = names.length > 6 ? [...names.slice(0, 5), `${names.length - 5} more`] : names;
  return `${names.length === 1 ? 'key' : 'keys'} ${joinNames(shown)}`;
}

function* keyWarnings({ sources }: ShareSet, found: KeyShares): Generator<string> {
  const { newest, links, isRetired, unmatched } = found;
  const usable = usableLink(found);
  if (usable !== undefined && isRetired) yield 'retired, but still usable with these backups';
  else if (usable !== undefined && usable !== links[0]) {
    yield 'only earlier shares are complete, so a restore needs a key recovery; back up every holder again';
  }
  for (const { file, saved } of sources) {
    const current = saved.keys.get(newest.key.keyId)?.current;
    if (saved.damaged.includes(newest.key.keyId)) yield `the certificate in ${file} is invalid`;
    if (current?.retirement !== undefined && !isRetired) {
      yield `${file} records a retirement that the other files cannot confirm, so it is ignored`;
    }
    if (current === undefined || current.retirement !== undefined) continue;
    if (isRetired) yield `${file} was made before the retirement`;
    else if (current.configHash !== newest.configHash) {
      yield `${file} has other rules or holders than the newest certificate; a restore could bring them back`;
    }
  }
  // A pending share has no link until its session completes.
  for (const { source, epoch } of unmatched.filter(({ isPending }) => !isPending)) {
    yield `the share of epoch ${epoch} in ${source.file} matches no certificate, and is not counted`;
  }
}

function warningsOf(set: ShareSet, keys: readonly KeyShares[]): readonly string[] {
  const repeated = [...Map.groupBy(set.sources, ({ host }) => host)]
    .filter(([, sources]) => sources.length > 1)
    .map(([host, sources]) => {
      const files = joinNames(sources.map(({ file }) => file));
      return `${files} are from the same host, ${set.nameOf(host)}; each share counts once`;
    });
  const all = keys.flatMap((found) =>
    [...new Set(keyWarnings(set, found))].map((text) => ({ text, name: found.newest.key.name })),
  );
  const grouped = [...Map.groupBy(all, ({ text }) => text)].map(
    ([text, same]) => `${keyList(same.map(({ name }) => name))}: ${text}`,
  );
  return [...repeated, ...grouped];
}

/** Returns one error for each group of keys that lack shares for the same reason. */
function shortfalls(set: ShareSet, keys: readonly KeyShares[]): readonly BzzzError[] {
  const failed = keys
    .filter((found) => !found.isRetired && usableLink(found) === undefined)
    .map((found) => ({ key: found.newest.key, error: tooFewShares(set, found) }));
  const groups = Map.groupBy(failed, ({ error }) => `${error.why}\n${error.hint}`);
  return [...groups.values()].flatMap((same) => {
    const message = `too few shares of ${keyList(same.map(({ key }) => key.name))}`;
    const details = { keyIds: same.map(({ key }) => key.keyId) };
    const error = same[0]?.error;
    if (error === undefined) return [];
    return new BzzzError(error.code, message, { why: error.reason, hint: error.hint, details });
  });
}

/** Reports the files that cannot be restored, and the keys that have no valid certificate at all. */
function damage({ sources }: ShareSet): readonly BzzzError[] {
  return sources.flatMap(({ file, fault, saved }) => {
    const held = saved.shares.filter(({ isPending }) => !isPending).map(({ keyId }) => keyId);
    const unknown = [...new Set([...saved.damaged, ...held])].filter(
      (keyId) => !sources.some((source) => source.saved.keys.has(keyId)),
    );
    if (fault === undefined && unknown.length === 0) return [];
    return new BzzzError('STORE_CORRUPT', `backup ${file} contains invalid data`, {
      why: fault ?? `no file has a valid certificate of ${keyList(unknown)}`,
      hint: 'keep the file, and create a new backup of that host',
    });
  });
}

/** @returns the exit code. */
export async function verifyBackups(
  context: Context,
  paths: readonly string[],
  { passphraseFile = [], key: wanted = [] }: VerifyOptions,
): Promise<number> {
  using set = await readSources(context, { from: paths, passphraseFile });
  const all = set.keys();
  const selected = new Set(wanted.map((name) => findKey(set, all, name)));
  const checked = selected.size === 0 ? all : [...selected];
  const errors = [...shortfalls(set, checked), ...damage(set)];
  const warnings = warningsOf(set, checked);
  const keys = checked.map(keyReport);
  const files = set.sources.map(({ file, host, createdAtMs, saved }) => ({
    file,
    peerId: host,
    host: set.nameOf(host),
    createdAt: new Date(createdAtMs).toISOString(),
    shares: saved.shares.length,
  }));
  const { clusterName: cluster, clusterId } = set.sources[0] ?? {};
  const valid = errors.length === 0;
  const live = keys.filter(({ status }) => status !== 'retired').length;
  const verdict =
    live === 0
      ? 'the backups are readable, but contain no key in use'
      : `the backups have enough shares of ${counted(live, 'key')}`;
  const text = (): string =>
    [
      table(
        ['FILE', 'HOST', 'CREATED', 'SHARES'],
        files.map(({ file, host, createdAt, shares }) => [file, host, createdAt, `${shares}`]),
        Number.POSITIVE_INFINITY,
      ),
      table(
        ['KEY', 'SUITE', 'EPOCH', 'FOUND', 'NEEDED', 'STATUS', 'MISSING'],
        keys.map(({ name, suite, epoch, found, needed, status, missing }) => [
          ...[name, suite, epoch, found, needed, status].map(String),
          status === 'retired' ? '' : missing.map((host) => set.nameOf(host)).join(', '),
        ]),
        context.tableWidth,
      ),
      ...(valid ? [`ok: ${verdict}\n`] : []),
    ].join('\n');
  const shapes = errors.map((error) => error.toShape());
  context.result({ valid, cluster, clusterId, files, keys, warnings, errors: shapes }, text);
  context.warnAlways(warnings);
  for (const error of errors) context.io.err.write(failureLines(error, false));
  return errors[0]?.exit ?? 0;
}
