/** Opens the web UI as a user does, through `bzzz ui`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Browser, Locator, Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { bzzzPath } from './cluster.ts';

export const WAIT = { timeout: 60_000 };

interface UiProcess {
  readonly url: string;
  stop(): Promise<void>;
}

/** Registers a function that releases a resource. */
type Defer = (cleanUp: () => Promise<void>) => void;

/** Runs `bzzz ui`, by default until the test ends. */
export async function startUi(
  env: NodeJS.ProcessEnv,
  options: readonly string[] = [],
  defer: Defer = onTestFinished,
): Promise<UiProcess> {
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
  defer(stop);
  const url = await Promise.race([
    once(child.stdout, 'data').then(([text]) => String(text).trim()),
    exit.then(() => undefined),
  ]);
  if (url === undefined) throw new Error(`bzzz ui failed: ${errors}`);
  return { url, stop };
}

/**
 * Runs `bzzz ui` and opens its URL, by default until the test ends. An uncaught error or a dialog on
 * the page fails the test.
 */
export async function openUi(
  browser: Browser,
  env: NodeJS.ProcessEnv,
  defer: Defer = onTestFinished,
): Promise<Page> {
  const { url } = await startUi(env, [], defer);
  // Without the content security policy, axe can be injected, and so could hostile markup.
  const page = await browser.newPage({ bypassCSP: true });
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(String(error)));
  page.on('dialog', (dialog) => problems.push(dialog.message()));
  defer(async () => {
    await page.close();
    expect(problems).toEqual([]);
  });
  page.setDefaultTimeout(WAIT.timeout);
  await page.goto(url);
  await page.getByText(/^Signed in /).waitFor();
  return page;
}

export const go = (page: Page, fragment: string) =>
  page.evaluate(`location.hash = ${JSON.stringify(fragment)}`);

export const card = (page: Page, name: string | RegExp): Locator =>
  page.getByRole('region', { name, exact: true });

/** Polls the text as it is rendered, which includes the effects of the style sheet. */
export const expectText = (part: Locator) => expect.poll(() => part.innerText(), WAIT);
