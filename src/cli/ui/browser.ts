/**
 * Opens a link that contains a secret in the user's browser. Every user of the machine can read
 * command lines, so the browser gets the path of a private file that redirects to the link.
 * @module
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TOKEN_VARIABLES } from '../../base/token-text.ts';
import { browserOpener } from '../../system/platform.ts';
import { launchApplication } from '../../system/program.ts';

/**
 * @param url must need no escaping in HTML.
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
    dir = mkdtempSync(join(tmpdir(), 'bzzz-ui-'));
    const file = join(dir, 'open.html');
    const page =
      `<!doctype html><meta http-equiv="refresh" content="0; url=${url}">` +
      `<title>bzzz</title><a href="${url}">Open bzzz</a>\n`;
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
