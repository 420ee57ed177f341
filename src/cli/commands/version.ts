/**
 * The `version` command.
 * @module
 */
import { programVersion } from '../../system/version.ts';
import type { Act } from '../terminal/command.ts';
import type { Command } from '../terminal/examples.ts';

export function addVersion(program: Command, act: Act): void {
  program
    .command('version')
    .description('Print the bzzz version')
    .examples('bzzz version')
    .action(
      act(async (context) => {
        const document = { version: programVersion(), node: process.version };
        context.result(
          document,
          (v) => `bzzz ${v.version} (node ${v.node})\n`,
          ({ version }) => [version],
        );
      }),
    );
}
