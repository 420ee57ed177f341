import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { root } from '../../scripts/root.ts';

/** Runs the black-box checker, which prints its own report. @returns its exit code. */
export async function runChecker(signal: AbortSignal, ...args: string[]): Promise<number | null> {
  const checker = spawn(process.execPath, ['test/blackbox/main.ts', ...args], {
    cwd: root,
    stdio: ['ignore', 'inherit', 'inherit'],
    signal,
  });
  const [code] = await once(checker, 'exit');
  return code;
}
