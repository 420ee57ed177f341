/**
 * Opens a link that contains a secret in the user's browser. Every user of the machine can read
 * command lines, so the browser gets the path of a private file that redirects to the link.
 * @module
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TOKEN_VARIABLES } from '../base/token-text.ts';
import { browserOpener } from './platform.ts';
import { launchApplication } from './program.ts';

/**
 * @param failed called if the file cannot be written or the browser cannot be started.
 * @returns a function that deletes the file.
 */
export function openInBrowser(
  url: string,
  env: NodeJS.ProcessEnv,
  failed: (error: unknown) => void,
): () => void {
  let dir: string | undefined;
  try {
    dir = mkdtempSync(join(tmpdir(), 'bzzz-browser-'));
    const file = join(dir, 'open.html');
    const link = url.replaceAll('&', '&amp;').replaceAll('"', '&quot;');
    const page =
      `<!doctype html><meta http-equiv="refresh" content="0; url=${link}">` +
      `<title>bzzz</title><a href="${link}">Open bzzz</a>\n`;
    writeFileSync(file, page, { mode: 0o600 });
    // The browser outlives the command, and must not get more rights than the page has.
    const inherited = { ...env };
    for (const name of TOKEN_VARIABLES) delete inherited[name];
    launchApplication(browserOpener(), [file], inherited, failed);
  } catch (thrown) {
    failed(thrown);
  }
  return () => {
    if (dir !== undefined) rmSync(dir, { recursive: true, force: true });
  };
}
