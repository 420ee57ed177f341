/**
 * The last line of `init` and `join`, which tells a new user what to run next.
 * @module
 */
import { shellQuote } from '../../base/shell-quote.ts';
import { hasService, SYSTEM } from '../../node/control-socket/find-socket.ts';
import type { Context } from './context.ts';

/** Commands that the user can copy, each in backticks. */
interface Commands {
  /** Returns a `bzzz` command that reaches the same host as the current command. */
  readonly bzzz: (words: string) => string;
  /** Starts this host's daemon. */
  readonly start: string;
}

/**
 * Prints `next: ...` after the result, except with `--json` or `--quiet`.
 * @param dataDir the data directory that was set up.
 */
export async function printNextStep(
  context: Context,
  dataDir: string,
  step: (commands: Commands) => string | Promise<string>,
): Promise<void> {
  if (context.json || context.quiet) return;
  const { options } = context;
  const flags = Object.entries({
    '--data-dir': options.dataDir,
    '--config': options.config,
    '--socket': options.socket,
    '--token-file': context.openedLogin === 'file' ? options.tokenFile : undefined,
  }).flatMap(([flag, value]) => (value === undefined ? [] : [flag, shellQuote(value)]));
  const bzzz = (words: string): string => `\`${['bzzz', words, ...flags].join(' ')}\``;
  const isService = dataDir === SYSTEM.dataDir && (await hasService());
  const start = isService ? '`sudo systemctl start bzzz`' : bzzz('daemon');
  context.data(`\nnext: ${context.advice(await step({ bzzz, start }))}\n`);
  await (await import('./caller-hints.ts')).mentionUnusedLogin(context);
}
