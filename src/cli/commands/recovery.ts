/**
 * The `recovery` commands, which manage recovery keys and this host's recovery list.
 * @module
 */

import { join } from 'node:path';
import { Option } from 'commander';
import { joinNames } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import { ageRecipient } from '../../formats/age-key.ts';
import { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import type { RecoveryLine } from '../../mpc/protection/recovery-list.ts';
import type { RecoveryListView } from '../../schemas/recovery-schemas.ts';
import { removePrivateFile } from '../../storage/datadir.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, requireName, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { repeated } from '../terminal/input.ts';
import {
  createRecoveryKeyFile,
  prepareKeyDir,
  warnIfCreatedOnHost,
} from '../terminal/recovery-key-file.ts';
import { visible } from '../terminal/text.ts';
import { PIPING_HELP } from './texts/recovery-key-help.ts';

interface KeygenOptions {
  readonly out?: string;
  readonly outDir?: string;
  readonly to?: readonly string[];
}

/** Returns each host with the path of its key file. */
function keyFiles(hosts: readonly string[], { out, outDir }: KeygenOptions) {
  const invalid = hosts.find((host) => !/^[\w.-]{1,64}$/.test(host));
  if (invalid !== undefined) {
    throw new BzzzError('BAD_USAGE', `invalid host name "${invalid}"`, {
      hint: 'specify a name or peer ID from `bzzz roster --full`',
    });
  }
  const repeatedHost = hosts.find((host, i) => hosts.indexOf(host) !== i);
  if (repeatedHost !== undefined) {
    throw new BzzzError('BAD_USAGE', `host ${repeatedHost} is named twice`, {
      hint: 'name each host once',
    });
  }
  if ((out ?? outDir) === '-') {
    throw new BzzzError('BAD_USAGE', 'a recovery key cannot be written to standard output', {
      why: 'standard output receives the public line for the recovery list',
      hint: 'specify a file with --out',
    });
  }
  if (outDir) return hosts.map((host) => ({ host, file: join(outDir, `${host}.key`) }));
  if (out !== undefined && hosts.length === 1) return hosts.map((host) => ({ host, file: out }));
  throw new BzzzError('BAD_USAGE', 'each recovery key needs its own file', {
    hint: 'specify a directory with --out-dir, or the file of a single key with --out',
  });
}

async function keygen(
  context: Context,
  hosts: readonly string[],
  options: KeygenOptions,
): Promise<void> {
  const { outDir, to = [] } = options;
  const files = keyFiles(hosts, options);
  if (to.length > 0) await refuseClusterKeys(context, to);
  const { systemRandom } = await import('../../system/system.ts');
  const { formatRecoveryLine } = await import('../../mpc/protection/recovery-list.ts');
  if (outDir !== undefined) await prepareKeyDir(outDir, files);
  const keys: (RecoveryLine & { readonly file: string })[] = [];
  try {
    for (const { host, file } of files) {
      using key = RecoveryKey.generate(systemRandom);
      await createRecoveryKeyFile(file, key.toFile(host), to, context.io.env);
      keys.push({ host, recipient: key.recipient, passKey: key.passKey, file });
    }
  } catch (thrown) {
    // No line was printed for these keys, and they would make a repeated command fail.
    for (const { file } of keys) await removePrivateFile(file);
    throw thrown;
  }
  const lines = keys.map((key) => formatRecoveryLine(key.host, key));
  context.result(
    outDir === undefined ? keys[0] : { keys },
    () => `${lines.join('\n')}\n`,
    () => lines,
  );
  const written = visible(joinNames(files.map(({ file }) => file)));
  const others = keys.length > 1 ? 'each other' : "the other hosts' recovery keys";
  context.inform(`keep ${written} offline, and apart from ${others}`);
  await warnIfCreatedOnHost(context, written);
  if (outDir === undefined) return;
  context.inform(
    'next: keep the list, copy it from here to each host, and run `sudo bzzz init --cluster NAME --admin USER=KEY.pub --recovery LIST` on the first; in an existing cluster, run `sudo bzzz recovery add LIST` on each',
  );
}

/** Recovery keys are best created away from the cluster, so an unreachable daemon is no error. */
async function refuseClusterKeys(context: Context, recipients: readonly string[]): Promise<void> {
  const keys = await context
    .client({ waitForStart: false })
    .then((client) => client.invoke('GET /v1/keys'))
    .catch((thrown: unknown) => {
      const reason = visible(toBzzzError(thrown).message);
      context.inform(`could not check that --to is not a key of the cluster: ${reason}`);
      return [];
    });
  const own = keys.find(
    ({ suite, publicKey }) =>
      suite === 'x25519' && recipients.includes(ageRecipient(Buffer.from(publicKey, 'hex'))),
  );
  if (own === undefined) return;
  throw new BzzzError('BAD_USAGE', `key ${own.name} cannot protect a recovery key`, {
    why: 'it belongs to this cluster, so it would be lost with the cluster',
    hint: 'specify a hardware key or another offline key with --to',
  });
}

async function add(context: Context, file: string): Promise<void> {
  const { readRecoveryListFile } = await import('../terminal/recovery-list-file.ts');
  const hosts = await readRecoveryListFile(file, context);
  const client = await context.client({ waitForStart: true });
  printList(context, await client.invoke('POST /v1/recovery/add', { body: { hosts } }));
  context.inform(
    'next: copy the file from your own machine to every other host, and add it there too',
  );
}

async function set(context: Context, file: string, yes: string | undefined): Promise<void> {
  const { readRecoveryListFile } = await import('../terminal/recovery-list-file.ts');
  const hosts = await readRecoveryListFile(file, context);
  const client = await context.client({ waitForStart: true });
  await confirm(context, yes, async () => {
    const { listChangesText } = await import('./texts/recovery-changes.ts');
    const changes = listChangesText(await client.invoke('GET /v1/recovery'), hosts);
    if (changes === '') return undefined;
    const { cluster } = await client.invoke('GET /v1/roster');
    if (file === '-' && yes === undefined) {
      context.io.err.write(changes);
      throw new BzzzError('BAD_USAGE', 'the changes to the recovery list were not confirmed', {
        why: 'the list has used up standard input, so nothing was changed',
        hint: `specify a file, or add --yes ${cluster}`,
      });
    }
    const text =
      `${changes}Anyone who has a listed key can obtain that host's shares in cluster ${visible(cluster)}.\n` +
      'Continue only if you made these changes, with lines from your own `bzzz recovery keygen`.\n';
    return { text, subject: 'cluster', names: [cluster] };
  });
  printList(context, await client.invoke('POST /v1/recovery', { body: { hosts } }));
  context.inform(
    'next: set the same list on every other host, refresh any keys that are not yet protected, and run `bzzz snapshot save FILE`',
  );
}

async function clear(context: Context, yes: string | undefined): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { cluster } = await client.invoke('GET /v1/roster');
  const text =
    `Without a recovery list, this host no longer protects the keys of cluster ${cluster} against\n` +
    "stolen identity keys. It can save no snapshots, and other hosts' new snapshots will lack its shares.\n";
  await requireName(context, yes, { text, subject: 'cluster', names: [cluster] });
  printList(context, await client.invoke('POST /v1/recovery', { body: { hosts: [] } }));
}

/** The text is itself a valid list, which identifies the hosts by peer id. */
function listText({ hosts, unlockedUntil }: RecoveryListView): string {
  if (hosts.length === 0) return '# this host has no recovery list\n';
  const lines = hosts.flatMap(({ peerId, name, recipient, passKey }) => [
    `# ${visible(name ?? 'unnamed host')}`,
    `${peerId} ${recipient} ${passKey}`,
  ]);
  if (unlockedUntil !== null) lines.push(`# this host is unlocked until ${unlockedUntil}`);
  return `${lines.join('\n')}\n`;
}

function printList(context: Context, list: RecoveryListView): void {
  context.result(list, listText, ({ hosts }) => hosts.map(({ peerId }) => peerId));
  context.warn(list.warnings);
}

export function addRecovery(program: Command, act: Act): void {
  const recovery = program
    .command('recovery')
    .description('Manage the offline recovery keys that open snapshots and protect keys')
    .examples('bzzz recovery keygen attic --out attic.key', 'bzzz recovery add hosts.txt');
  recovery
    .command('keygen')
    .description("Create hosts' recovery keys, and print their lines for the recovery list")
    .examples(
      'bzzz recovery keygen attic cellar office --out-dir keys',
      'bzzz recovery keygen attic --out attic.key',
    )
    .argument('<host...>', 'Name or peer ID of each host')
    .option('--out-dir <dir>', 'Directory in which to create HOST.key for each host (mode 0600)')
    .addOption(
      new Option('--out <file>', 'Key file to create for a single host').conflicts('outDir'),
    )
    .option('--to <recipient>', 'Encrypt the file with the age command (repeatable)', repeated)
    .addHelpText('after', `\nRun this command ${OFF_CLUSTER}.`)
    .action(
      act<KeygenOptions>((context, options, hosts) =>
        keygen(
          context,
          hosts.flatMap((host) => host ?? []),
          options,
        ),
      ),
    );
  recovery
    .command('add')
    .description("Add new hosts to this host's recovery list (run it on every host)")
    .examples('bzzz recovery add hosts.txt')
    .argument('<file>', 'File with lines from `bzzz recovery keygen`, or - for stdin')
    .action(act((context, _options, [file = '']) => add(context, file)));
  recovery
    .command('set')
    .description("Replace this host's recovery list (run it on every host)")
    .examples('bzzz recovery set hosts.txt')
    .argument('<file>', 'File with one line from `bzzz recovery keygen` per host, or - for stdin')
    .option(...YES)
    .action(act<{ yes?: string }>((context, { yes }, [file = '']) => set(context, file, yes)));
  recovery
    .command('show')
    .description("Print this host's recovery list")
    .examples('bzzz recovery show')
    .action(
      act(async (context) => {
        const client = await context.client({ waitForStart: true });
        printList(context, await client.invoke('GET /v1/recovery'));
      }),
    );
  recovery
    .command('unlock')
    .description("Restore this host's lost shares, and let it receive new shares for an hour")
    .examples('bzzz recovery unlock -i - < attic.key')
    .requiredOption('-i, --identity <file>', "This host's recovery key, or - for stdin")
    .addHelpText('after', PIPING_HELP)
    .action(
      act<{ identity: string }>(async (context, { identity }) =>
        (await import('./recovery-unlock.ts')).unlock(context, identity),
      ),
    );
  recovery
    .command('clear')
    .description("Delete this host's recovery list, which ends the protection of its keys")
    .examples('bzzz recovery clear --yes lab')
    .option(...YES)
    .action(act<{ yes?: string }>((context, { yes }) => clear(context, yes)));
}
