/**
 * Describes a backup that has just been stored, for `bzzz backup`: the keys in it, the shares that it
 * lacks, and the keys that the newest backups of all hosts could not restore.
 * @module
 */

import type { MadeBackup } from '../backup/maker.ts';
import type { KeyId } from '../base/brands.ts';
import { sentenceOf, warning } from '../base/warning.ts';
import type { Node } from '../node/node.ts';
import type { BackupReport } from '../schemas/schemas.ts';
import { badShares, byRemedy, keysAtRisk, notRestorableRisk } from './key-risks.ts';
import { riskFacts } from './risk-facts.ts';
import { keysPhrase } from './risk-text.ts';
import { refreshRisks } from './risks.ts';

const CHECK_MS = 3_000;

export async function backupReport(
  node: Node,
  { record, damaged }: MadeBackup,
): Promise<BackupReport> {
  // Another host may have made its backup a moment ago, so ask before warning about it.
  const doubtful = keysAtRisk(riskFacts(node).keys).notRestorable.map(
    ({ keyId }) => keyId as KeyId,
  );
  await node.party.checkHolders(CHECK_MS, [...damaged, ...doubtful]);
  const facts = riskFacts(node);
  const { badShare, notRestorable } = keysAtRisk(facts.keys);
  const lacking = badShare.filter((key) => badShares(key).some((one) => one.peerId === facts.self));
  const advice = [
    ...byRemedy(lacking, facts).map(({ keys, fix }) =>
      warning(
        'key-share',
        `${keysPhrase(keys, 'has', 'have')} no current share in this backup`,
        `keep the previous backup file, and ${fix.remedy}`,
      ),
    ),
    ...(notRestorable.length > 0 ? [notRestorableRisk(notRestorable, facts)] : []),
    ...refreshRisks(facts),
  ];
  const names = new Map(facts.keys.map(({ keyId, name }) => [keyId, name]));
  const keys = [...record.keys].map(([keyId, { links }]) => ({
    keyId,
    // Retired keys are not among the facts.
    name: names.get(keyId) ?? keyId,
    epochs: links.map(({ epoch }) => epoch),
  }));
  return {
    createdAt: new Date(record.createdAtMs).toISOString(),
    keys,
    damaged: damaged.map((keyId) => names.get(keyId) ?? keyId),
    warnings: advice.map(sentenceOf),
  };
}
