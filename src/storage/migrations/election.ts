/**
 * Format 6: the election's fields that had rows of their own move into the records they belong to.
 * @module
 */
import { z } from 'zod';
import { encode, field } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import { readRow } from './rows.ts';

const hardSchema = z.looseObject({ v: z.literal([1, 2]) });
const aheadSchema = z.strictObject({ v: z.literal(1), epoch: field.uint });
const termSchema = z.looseObject({ term: field.uint });
const triggerSchema = z.enum([
  'start',
  'timeout',
  'closed',
  'discovery',
  'split-brain',
  'quorum',
  'manual',
  'transfer',
]);

export async function migrateElection(root: KeyValue): Promise<void> {
  const election = root.sub('election');
  await foldHardState(election);
  await foldTriggers(election.sub('history'), election.sub('triggers'));
}

/** If any of the three rows is damaged, `hard` keeps version 1, which the loader refuses. */
async function foldHardState(kv: KeyValue): Promise<void> {
  const [hardRow, aheadRow, branchRow] = await Promise.all(
    ['hard', 'ahead', 'branch'].map((key) => kv.get(key)),
  );
  const hard = readRow(hardSchema, hardRow);
  if (hardRow && !hard) return;
  if (hard?.v === 1) {
    const ahead = readRow(aheadSchema, aheadRow);
    const branch = readRow(field.uint, branchRow);
    if ((aheadRow && !ahead) || (branchRow && branch === undefined)) return;
    const added = { ...(ahead && { ahead: ahead.epoch }), ...(branchRow && { branch }) };
    await kv.put('hard', encode({ ...hard, ...added, v: 2 }));
  }
  if (aheadRow) await kv.del('ahead');
  if (branchRow) await kv.del('branch');
}

/** A trigger is only displayed, so one that is unreadable or has no record is dropped. */
async function foldTriggers(history: KeyValue, triggers: KeyValue): Promise<void> {
  for await (const [key, bytes] of triggers.entries()) {
    const reported = triggerSchema.safeParse(new TextDecoder().decode(bytes)).data;
    const record = readRow(termSchema, await history.get(key));
    if (reported && record) await history.put(key, encode({ reported, ...record }));
    await triggers.del(key);
  }
}
