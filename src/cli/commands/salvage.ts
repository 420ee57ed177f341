/**
 * The `salvage` command.
 * @module
 */
import { checkPrivateDir, dataDirPaths } from '../../storage/datadir.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fields } from '../terminal/text.ts';
import { restoreTarget } from './local-node.ts';

const OUTDATED =
  'some writes may be lost, so a key that you disabled on this host may sign again, and one that you forgot may return; check each key with `bzzz key show NAME`';

async function salvage(context: Context): Promise<void> {
  const { salvageDataDir } = await import('../../backup/salvage/salvage.ts');
  const { config, becomeOwner } = await restoreTarget(context, 'salvage');
  const { dataDir } = config;
  becomeOwner();
  await checkPrivateDir(dataDir);
  const salvaged = await salvageDataDir(dataDirPaths(dataDir), Date.now());
  const secrets = `${salvaged.replaced} still contains this host's keys and shares; delete it once the host works`;
  const warnings = [OUTDATED, ...salvaged.warnings, secrets];
  context.result(
    { ...salvaged, dataDir, warnings },
    ({ peerId, cluster, shares, replaced }) =>
      fields([
        ['peer id', peerId],
        ['cluster', cluster],
        ['shares', String(shares)],
        ['old data moved to', replaced ?? '-'],
      ]),
    () => [dataDir],
  );
  context.warn(warnings);
  context.inform('next: start the daemon, then run `bzzz status` for the remaining steps');
}

export function addSalvage(program: Command, act: Act): void {
  program
    .command('salvage')
    .description("Rebuild a stopped host's damaged data directory")
    .examples('bzzz salvage')
    .addHelpText(
      'after',
      '\nCopies all readable data, and moves the old files aside. As after a restore,\n' +
        'tokens, users and CAs are suspended, and the host does not vote at first.\n\n' +
        'The host cannot tell whether you had withdrawn the following, so they are deleted: open\n' +
        'invitations, the previous secrets of rotated tokens, consents from `snapshot restore --hosts`,\n' +
        'and its decisions on signing requests, membership changes and host replacements.\n\n' +
        'The audit log is kept. If entries were lost, `bzzz audit verify` reports them as missing, even\n' +
        'with --since, and `bzzz audit archive` stops at the gap. Export them with `bzzz audit --json`.',
    )
    .action(act((context) => salvage(context)));
}
