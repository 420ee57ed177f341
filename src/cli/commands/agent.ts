/**
 * The `agent` command. Like `ssh-agent`, it prints a shell command that sets `SSH_AUTH_SOCK`, so
 * that ssh and git can use the cluster's keys. The socket is the local daemon's, or with `--listen`
 * one that this command serves with a login or API tokens. With `--api` or `--transit`, it is
 * the HTTP agent instead (agent-http.ts).
 * @module
 */
import { basename, resolve } from 'node:path';
import { BzzzError } from '../../base/errors.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { type OfferedKey, offeredKeys } from '../../frontends/ssh-agent/offered-keys.ts';
import { findSocket } from '../../node/control-socket/find-socket.ts';
import { exists } from '../../storage/datadir.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { oneOf } from '../terminal/input.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { programWords } from '../terminal/user-program.ts';

const exportLine = (word: string): string => `SSH_AUTH_SOCK=${word}; export SSH_AUTH_SOCK;`;

/** The command that exports the variable, for each shell. */
const LINES = {
  sh: exportLine,
  bash: exportLine,
  zsh: exportLine,
  csh: (word: string) => `setenv SSH_AUTH_SOCK ${word};`,
  fish: (word: string) => `set -gx SSH_AUTH_SOCK ${word};`,
} as const;
type Shell = keyof typeof LINES;
const SHELLS = Object.keys(LINES) as Shell[];

/** Chooses the syntax from the user's login shell, as `ssh-agent` does. */
function shellOf(path = ''): Shell {
  const name = basename(path);
  return name.endsWith('csh') ? 'csh' : name === 'fish' ? 'fish' : 'sh';
}

interface AgentOptions {
  readonly shell?: Shell;
  readonly listen?: string;
  readonly api?: boolean;
  readonly transit?: boolean;
  readonly state?: string;
}

/** Prints the command that selects the socket. With `--json` it lists the keys too. */
async function printSocket(
  context: Context,
  socket: string,
  offered: readonly OfferedKey[],
  shell: Shell | undefined,
): Promise<void> {
  const { sshFingerprint, sshKeyBlob } = await import('../../formats/ssh-key.ts');
  const keys = offered.map(({ name, publicKey, formats: forms }) => ({
    name,
    publicKey: Buffer.from(publicKey).toString('hex'),
    fingerprint: sshFingerprint(sshKeyBlob(publicKey)),
    forms,
  }));
  const line = LINES[shell ?? shellOf(context.io.env.SHELL)];
  context.result(
    { socket, keys },
    () => `${line(shellQuote(socket))}\n`,
    () => [socket],
  );
}

async function sshAgent(context: Context, { shell, listen }: AgentOptions): Promise<void> {
  if (listen !== undefined) {
    const { serveAgent } = await import('./agent-server.ts');
    const socket = resolve(listen);
    return serveAgent(context, socket, (keys) => printSocket(context, socket, keys, shell));
  }
  if (await context.isRemote()) {
    throw new BzzzError(
      'BAD_USAGE',
      'an ssh-agent that uses a login or API tokens needs its own socket',
      {
        hint: 'add --listen SOCKET, such as --listen ~/.ssh/bzzz.sock',
      },
    );
  }
  const { agentPath } = await import('../../frontends/ssh-agent/sockets.ts');
  // This often runs from a shell profile, so it must not block while the daemon is starting.
  const client = await context.client({ waitForStart: false });
  const [keys, { peerId }] = await Promise.all([
    client.invoke('GET /v1/keys'),
    client.invoke('GET /v1/status'),
  ]);
  const socket = agentPath((await findSocket(await context.settings())).path);
  if (!(await exists(socket))) {
    throw new BzzzError('NOT_FOUND', `agent socket ${socket} not found`, {
      why: 'BZZZ_AGENT_ENABLED is false, or the daemon failed to create the socket',
      hint: 'check the daemon log',
    });
  }
  await printSocket(context, socket, offeredKeys(keys, peerId ?? ''), shell);
  if (context.io.out.isTTY === true)
    context.inform('to use the agent in this shell, run: eval "$(bzzz agent)"');
}

async function agent(
  context: Context,
  options: AgentOptions,
  program: readonly string[],
): Promise<unknown> {
  const { api, transit, shell } = options;
  if (api || transit) {
    refuseOptions({ shell }, `with --${api ? 'api' : 'transit'}`);
    const { serveHttp } = await import('./agent-http.ts');
    return serveHttp(context, options, program);
  }
  if (options.state === undefined && program.length === 0) return sshAgent(context, options);
  throw new BzzzError(
    'BAD_USAGE',
    `${program.length > 0 ? 'running a program' : '--state'} requires --transit or --api`,
    {
      hint: 'add --transit for clients of Vault, such as SOPS, or --api for the HTTP API; for ssh and git, see `bzzz help agent`',
    },
  );
}

export function addAgent(program: Command, act: Act): void {
  program
    .command('agent')
    .description('Let ssh, git and other programs use cluster keys through an agent')
    .argument(
      '[program...]',
      'With --api or --transit, a program to run, and its arguments (after --)',
    )
    .examples(
      'bzzz agent',
      'bzzz agent --json',
      'bzzz agent --listen ~/.ssh/bzzz.sock',
      'bzzz agent --api -- python3 shop.py',
      'bzzz agent --transit -- sops decrypt db.yaml',
      'bzzz agent --transit --token-file vault.login --state /var/lib/bzzz-agent',
    )
    .option(
      '--listen <address>',
      'Run an ssh-agent on this socket; with --transit or --api, HOST:PORT (default: 127.0.0.1:8751 or 8752, or a free port for a program); with both, http://HOST:PORT,https://HOST:PORT',
    )
    .option('--api', 'Serve the HTTP API as the logged-in user, for programs in any language')
    .option('--transit', "Serve Vault's transit API, for SOPS, Vault, OpenTofu and cosign")
    .option(
      '--state <dir>',
      "Keep the agent's token and any certificate in this directory (ca.pem never expires)",
    )
    .option(
      '--shell <shell>',
      'Shell syntax: sh, bash, zsh, csh or fish (default: detected from $SHELL)',
      oneOf('--shell', SHELLS),
    )
    .action(
      act<AgentOptions>((context, options, args) =>
        agent(
          context,
          options,
          programWords(program, `agent --${options.api ? 'api' : 'transit'}`, args),
        ),
      ),
    );
}
