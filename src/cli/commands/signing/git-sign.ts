/**
 * The hidden command behind `bzzz-git`.
 * @module
 */
import type { Command } from 'commander';
import type { Act } from '../../terminal/command.ts';

/** Defines the command. */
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
