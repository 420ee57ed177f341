/**
 * A `bzzz` wrapper whose daemon uses short signing sessions, so that one request spans several
 * sessions. This file is also that daemon: `short-sessions.ts MS`.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { loadConfig } from '../../src/config/load.ts';
import { bzzzPath } from './cluster.ts';

/**
 * Writes the wrapper script into a folder.
 * @returns its path.
 */
export function shortSessions(folder: string, longestMs: number): string {
  const path = join(folder, 'bzzz-with-short-sessions');
  const daemon = `exec "${process.execPath}" "${fileURLToPath(import.meta.url)}" ${longestMs}`;
  const script = `#!/bin/sh\n[ "$1" != daemon ] || ${daemon}\nexec "${bzzzPath}" "$@"\n`;
  writeFileSync(path, script, { mode: 0o700 });
  return path;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { runDaemon } = await import('../../src/daemon/daemon.ts');
  const load = () => loadConfig({ flags: new Map(), env: process.env });
  await runDaemon(await load(), load, false, { longestSigningMs: Number(process.argv[2]) });
}
