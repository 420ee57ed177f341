/**
 * The `dev` command, which runs a temporary cluster for development and tests.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import type { Act } from '../terminal/command.ts';
import type { Command } from '../terminal/examples.ts';
import { parseInteger } from '../terminal/input.ts';
import { programWords } from '../terminal/user-program.ts';

const ENVIRONMENT_NOTES = `
Variables (with --hardened, only the first):
  TEMPORARY_BZZZ_CLUSTER  The cluster's folder. While it is set, bzzz keeps its files there, and
                          ignores your real login, your own node and the system service.
  BZZZ_DATA_DIR           The data directory of node1, which gives the owner's rights
  VAULT_TOKEN             A host token of node1 with every scope. It also works in BZZZ_TOKEN.
  VAULT_ADDR              The URL of node1's HTTP and transit API

Files in the cluster's folder (the last two rows only with --hardened):
  node1, node2, node3     The data directories. Pass one in --data-dir to act as that host's owner.
  node1.pid, node1.log    Each daemon's process ID and log
  admin.login             The administrator's login file. Use it with another HOME or
                          XDG_STATE_HOME, or after \`bzzz logout\`.
  hosts.txt, keys         The recovery list and the recovery keys

\`bzzz dev\` and \`bzzz demo\` isolate the cluster from your environment:

- The program does not inherit \`BZZZ_\` and \`RUSTLE_\` variables, or those that select a Vault or
  OpenBao server. Check that your shell's startup files do not set them again.
- It inherits \`HOME\`, \`XDG_\` variables, \`NODE_OPTIONS\`, \`NODE_ENV\` and the umask, which do not
  affect the hosts. It also inherits \`SSH_AUTH_SOCK\`, so \`ssh\` and \`git\` may still sign in a
  real cluster.
- \`127.0.0.1\` is added to \`NO_PROXY\` and \`no_proxy\`.
- The cluster's folder is in \`TMPDIR\`. If that is missing, read-only or unsuitable for sockets,
  it is in \`/tmp\`, \`/var/tmp\` or \`/dev/shm\`. Each host's data directory has its \`config.yaml\`.`;

function parsePort(text: string | undefined): number {
  const port = text === undefined ? 0 : parseInteger('--port', text);
  if (port >= 0 && port <= 65_535) return port;
  throw new BzzzError('BAD_USAGE', `--port must be between 0 and 65535, got ${port}`);
}

export function addDev(program: Command, act: Act): void {
  program
    .command('dev')
    .description('Run a temporary cluster of three hosts on this machine, or a program against it')
    .usage('[options] [ -- <program...>]')
    .examples(
      'bzzz dev',
      'bzzz dev -- bash',
      'bzzz dev --port 8200 -- npm test',
      'bzzz dev --hardened -- bash',
    )
    .argument(
      '[program...]',
      'Run this program with the variables set, and exit with its exit code',
    )
    .option(
      '--port <port>',
      'Port of the HTTP and transit APIs on 127.0.0.1 (default: a free port)',
    )
    .option('--hardened', 'Set up the cluster as for production, and log in as its administrator')
    .addHelpText('after', ENVIRONMENT_NOTES)
    .action(
      act<{ port?: string; hardened?: boolean }>(async (context, options, args) => {
        const words = programWords(program, 'dev', args);
        const port = parsePort(options.port);
        const { runDev } = await import('../local-cluster/dev.ts');
        return runDev(context, { port, hardened: options.hardened === true }, words);
      }),
    );
}
