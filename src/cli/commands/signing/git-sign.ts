/**
 * Registers the hidden `git-sign` command, which the `bzzz-git` wrapper runs when git signs a
 * commit or tag.
 * @module
 */

import type { Act } from '../../terminal/command.ts';
import type { Command } from '../../terminal/examples.ts';

export function addGitSign(program: Command, act: Act): void {
  program
    .command('git-sign', { hidden: true })
    .argument('<words...>')
    .action(
      act(async (context, _, words) => {
        const { gitSign } = await import('./git-signature.ts');
        return gitSign(
          context,
          words.flat().filter((word) => word !== undefined),
        );
      }),
    );
}
