/**
 * The `mcp` command. It runs a Model Context Protocol server on standard input and output, through
 * which an AI assistant can read, write and sign.
 * @module
 */

import { once } from 'node:events';
import { BzzzError } from '../../base/errors.ts';
import { programVersion } from '../../system/version.ts';
import { readLines } from '../mcp/lines.ts';
import type { ToolKind } from '../mcp/tools.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { checkOneStdin, commaList } from '../terminal/input.ts';
import { isSigning, ownRequest } from './signing/session-progress.ts';

const KINDS: readonly string[] = ['read', 'sign', 'write'] satisfies readonly ToolKind[];

async function serve(context: Context, may: readonly string[] = ['read']): Promise<void> {
  checkOneStdin(['-', context.options.tokenFile ?? context.io.env.BZZZ_TOKEN_FILE]);
  const unknown = may.find((kind) => !KINDS.includes(kind));
  if (unknown !== undefined) {
    throw new BzzzError(
      'BAD_USAGE',
      `invalid value "${unknown}" for --may: expected one of ${KINDS.join(', ')}`,
      {
        hint: 'to restrict access to one key or address, use a login file: `bzzz user add NAME --may sign:KEY --out FILE`',
      },
    );
  }
  // Import lazily, because no other command needs the schemas.
  const [{ McpServer }, { TOOLS }, { SIGN_WAIT_MS, McpSignRequests }] = await Promise.all([
    import('../mcp/protocol.ts'),
    import('../mcp/tools.ts'),
    import('../mcp/sign-requests.ts'),
  ]);
  const { systemClock } = await import('../../system/system.ts');
  const client = await context.client({ waitForStart: true, program: 'mcp' });
  const signing = new McpSignRequests(
    client,
    systemClock,
    context.timeoutMs ?? SIGN_WAIT_MS,
    (key, hash, path) => ownRequest(context, isSigning(key, hash, path), context.signal),
  );
  const send = (line: string): void => context.data(`${line}\n`);
  const server = new McpServer({
    version: programVersion(),
    tools: TOOLS.filter(({ kind }) => may.includes(kind)),
    call: (tool, input, signal) => tool.call(client.until(signal), input, { signing, signal }),
    notify: send,
  });
  const serveRequests = async (): Promise<void> => {
    const running = new Set<Promise<void>>();
    for await (const { text, defect } of readLines(context.io.stdin)) {
      // Handle requests concurrently, because a signature may wait for approval.
      const handled = server.handleLine(text, defect).then((response) => {
        if (response !== undefined) send(response);
        running.delete(handled);
      });
      running.add(handled);
    }
    await Promise.all(running);
  };
  try {
    await Promise.race([serveRequests(), once(context.signal, 'abort')]);
    context.signal.throwIfAborted();
  } finally {
    signing.close();
  }
}

export function addMcp(program: Command, act: Act): void {
  program
    .command('mcp')
    .description('Run a Model Context Protocol (MCP) server for AI assistants on stdio')
    .examples('bzzz mcp', 'bzzz mcp --may read,sign')
    .option('--may <groups>', 'Tool groups to enable: read, sign, write (default: read)', commaList)
    .addHelpText(
      'after',
      `
If a signature still needs approval after 45 seconds, or after --timeout, the sign tool returns
a result with isError, the status pending, the sessionId, the users in waitingFor, and a reason
with the command that approves it. The request stays open for up to 24 hours. Calling sign
again with the same key and message returns its outcome without a second approval request.
Canceling the first call or stopping the server cancels the request.`,
    )
    .action(act<{ may?: readonly string[] }>((context, { may }) => serve(context, may)));
}
