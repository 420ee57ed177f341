/** Opens the web UI as a user does, through `bzzz ui`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Browser, Page } from 'playwright-core';
import { onTestFinished } from 'vitest';
import { bzzzPath } from './cluster.ts';

export interface UiProcess {
  readonly url: string;
  stop(): Promise<void>;
}

/** Runs `bzzz ui` until the test ends. */
export async function startUi(env: NodeJS.ProcessEnv, ...options: string[]): Promise<UiProcess> {
  const child = spawn(bzzzPath, ['ui', '--no-open', ...options], {
    env: { ...process.env, ...env },
  });
  let errors = '';
  child.stderr.on('data', (text) => {
    errors += text;
  });
  const exit = once(child, 'close');
  const stop = async (): Promise<void> => {
    child.kill();
    await exit;
  };
  onTestFinished(stop);
  const url = await Promise.race([
    once(child.stdout, 'data').then(([text]) => String(text).trim()),
    exit.then(() => undefined),
  ]);
  if (url === undefined) throw new Error(`bzzz ui failed: ${errors}`);
  return { url, stop };
}

/** Runs `bzzz ui` and opens its URL, until the test ends. */
export async function openUi(browser: Browser, env: NodeJS.ProcessEnv): Promise<Page> {
  const { url } = await startUi(env);
  // The content security policy would keep axe out.
  const page = await browser.newPage({ bypassCSP: true });
  onTestFinished(() => page.close());
  page.setDefaultTimeout(60_000);
  await page.goto(url);
  await page.getByText(/^Signed in /).waitFor();
  return page;
}
