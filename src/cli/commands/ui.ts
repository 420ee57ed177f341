/**
 * The `ui` command. It serves the web UI on a loopback port and opens it in a browser with a
 * one-time link.
 * @module
 */

import { once } from 'node:events';
import { BzzzError, errorText } from '../../base/errors.ts';
import { findSocket } from '../../node/control-socket/find-socket.ts';
import { openInBrowser } from '../../system/browser.ts';
import { hasDesktop } from '../../system/platform.ts';
import { allHosts } from '../terminal/all-hosts.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { parseInteger } from '../terminal/input.ts';
import type { Upstream, UserUpstream } from '../ui/server.ts';

interface UiOptions {
  readonly port?: string;
  /** False with `--no-open`. */
  readonly open: boolean;
}

const REUSED =
  'warning: the URL was opened a second time. If you did not open it twice, someone else may ' +
  'have access to the web UI. Press Ctrl-C and run `bzzz ui` again.\n';

function portOf(text = '0'): number {
  const port = parseInteger('--port', text);
  if (port >= 0 && port <= 65_535) return port;
  throw new BzzzError('BAD_USAGE', `invalid port ${text}`, {
    hint: 'specify a port from 1024 to 65535',
  });
}

async function upstreamOf(context: Context): Promise<Upstream | UserUpstream> {
  const login = await context.login();
  if (login !== undefined) {
    const client = await context.client({ waitForStart: true });
    return { login, client, hosts: () => allHosts(context) };
  }
  const effective = await context.settings();
  const socketPath = async (): Promise<string> => (await findSocket(effective)).path;
  const upstream = (await context.remoteEndpoint(effective)) ?? socketPath;
  const [first, ...others] = await context.clients({ waitForStart: true });
  if (others.length > 0 && !context.quiet) {
    context.io.err.write(
      `warning: the web UI decides only on ${first.name}; to deny a request on all hosts of the token file, use \`bzzz session deny\`\n`,
    );
  }
  return upstream;
}

async function ui(context: Context, { port, open }: UiOptions): Promise<void> {
  // Import lazily, because no other command needs an HTTP server.
  const { serveUi } = await import('../ui/server.ts');
  // Fail early if the daemon is not running.
  await (await context.client({ waitForStart: true })).invoke('GET /livez');
  const upstream = await upstreamOf(context);
  let deleteRedirect: (() => void) | undefined;
  const listener = { used: () => deleteRedirect?.(), reused: () => context.io.err.write(REUSED) };
  const logHosts = typeof upstream === 'function' ? undefined : () => allHosts(context);
  const server = await serveUi(upstream, portOf(port), listener, logHosts);
  context.result(
    { url: server.url },
    ({ url }) => `${url}\n`,
    ({ url }) => [url],
  );
  // The browser is started on a temporary file that redirects to the link. Snap and Flatpak
  // browsers have a private /tmp and cannot open that file.
  context.inform('if the web UI does not open, paste this URL into your browser');
  context.inform('the URL can only be used once; press Ctrl-C to stop the web UI');
  if (open && context.showsProgress && hasDesktop(context.io.env)) {
    deleteRedirect = openInBrowser(server.url, context.io.env, (error) =>
      context.inform(`failed to start a browser (${errorText(error)}); open the URL manually`),
    );
  }
  if (!context.signal.aborted) await once(context.signal, 'abort');
  server.stop();
  deleteRedirect?.();
}

export function addUi(program: Command, act: Act): void {
  program
    .command('ui')
    .description('Open the web UI to monitor the cluster and approve requests')
    .examples('bzzz ui', 'bzzz ui --port 8751 --no-open')
    .option(
      '--port <n>',
      'Local port to listen on, for example for an `ssh -L` tunnel (default: any free port)',
    )
    .option('--no-open', 'Print the URL without opening a browser')
    .addHelpText(
      'after',
      '\nA pending change of the members disappears within a minute when the requesting or\n' +
        'joining host goes offline. It is not canceled, and reappears when that host returns.',
    )
    .action(act<UiOptions>(ui));
}
