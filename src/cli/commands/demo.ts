/**
 * The `demo` command, which runs a cluster on this machine.
 * @module
 */
import { join } from 'node:path';
import { Option } from 'commander';
import { counted } from '../../base/counted.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { parseInteger } from '../terminal/input.ts';
import { visible } from '../terminal/text.ts';

/** Returns the instructions for using and removing a demo cluster that was kept running. */
async function afterDemo({ io }: Context, folder: string): Promise<string> {
  const { clusterVariables, shellCommands } = await import('../local-cluster/environment.ts');
  const commands = shellCommands(io.env, clusterVariables(folder, join(folder, 'node1')));
  return `The demo cluster is still running. Its data and logs are in ${visible(folder)}.
To use the cluster, run this in another terminal, and then a command such as \`bzzz sign demo --message hello\`:
  ${commands.join('\n  ')}
To stop and delete the cluster:
  bzzz demo --end ${shellQuote(folder)}`;
}

async function endDemo(context: Context, folder: string): Promise<void> {
  const { endDemo: end } = await import('../local-cluster/end-demo.ts');
  const ended = await end(folder);
  context.result(
    ended,
    ({ daemons }) => `stopped ${counted(daemons, 'daemon')} and deleted ${folder}\n`,
  );
}

export function addDemo(program: Command, act: Act): void {
  program
    .command('demo')
    .description('Demonstrate signing and failover on a temporary cluster')
    .examples('bzzz demo', 'bzzz demo --keep', 'bzzz demo --end /tmp/bzzz-demo-x1Y2z3')
    .option('--nodes <n>', 'Number of holders, from 5 to 10', '5')
    .option('--keep', 'Leave the cluster running after the demo')
    .addOption(
      new Option('--end <dir>', 'Stop and delete a cluster that was started with --keep').conflicts(
        ['nodes', 'keep'],
      ),
    )
    .action(
      act<{ nodes: string; keep?: boolean; end?: string }>(async (context, options) => {
        if (options.end !== undefined) return endDemo(context, options.end);
        const nodes = parseInteger('--nodes', options.nodes);
        // The progress lines are the command's output, except with `--json`.
        const print = (line: string): void =>
          context.json ? context.inform(line) : context.data(`${line}\n`);
        const { runDemo } = await import('../local-cluster/demo.ts');
        const { signal } = context;
        const report = await runDemo({ nodes, keep: options.keep === true, signal, print });
        if (context.json) context.result(report, () => '');
        else if (report.folder !== undefined) print(await afterDemo(context, report.folder));
      }),
    );
}
