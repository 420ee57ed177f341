/**
 * The `completion` command, which prints the shell completion script for all other commands.
 * @module
 */
import type { Act } from '../terminal/command.ts';
import type { Command } from '../terminal/examples.ts';

export function addCompletion(program: Command, act: Act): void {
  program
    .command('completion')
    .description('Print a shell completion script')
    .examples('bzzz completion bash')
    .argument('<shell>', 'Shell name: bash, zsh or fish')
    .action(
      act(async (context, _o, [shell = '']) => {
        // Completion scripts call this command to get the names of keys and hosts.
        const { completionWords } = await import('../terminal/completion-words.ts');
        const words = await completionWords(context, shell);
        if (words !== undefined) {
          context.data(words.map((word) => `${word}\n`).join(''));
          return;
        }
        const { completionScript } = await import('../terminal/completion.ts');
        context.data(completionScript(program, shell));
      }),
    );
}
