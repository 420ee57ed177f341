/** The checks that every view of the web UI must pass. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';

/** The directory for screenshots. None are taken if it is unset. */
const SHOTS = process.env.TEST_SCREENSHOTS;
const AXE = join(import.meta.dirname, '../../node_modules/axe-core/axe.js');

/** Checks the current view for overflow, injected markup and accessibility, in both schemes. */
export async function inspectView(name: string, tab: Page): Promise<void> {
  await tab.waitForFunction('document.querySelector(".loading") === null');
  if (await tab.evaluate('typeof axe === "undefined"')) await tab.addScriptTag({ path: AXE });
  const screens = [
    [400, 'dark'],
    [1_300, 'light'],
    [400, 'light'],
    [1_300, 'dark'],
  ] as const;
  for (const [width, colorScheme] of screens.slice(0, SHOTS === undefined ? 2 : 4)) {
    await tab.setViewportSize({ width, height: 800 });
    await tab.emulateMedia({ colorScheme });
    if (SHOTS !== undefined) {
      mkdirSync(SHOTS, { recursive: true });
      const path = join(SHOTS, `${name}-${width}-${colorScheme}.png`);
      await tab.screenshot({ path, fullPage: true });
    }
    const found = await tab.evaluate(`axe.run({ resultTypes: ['violations'] }).then((result) => ({
      violations: result.violations.map((one) => one.id + ': ' + one.nodes[0].html),
      width: document.documentElement.scrollWidth,
      images: document.images.length,
      controls: /[\\u202e\\u001b]/.test(document.body.textContent),
    }))`);
    const clean = { violations: [], width, images: 0, controls: false };
    expect.soft(found, `${name} at ${width} px, ${colorScheme}`).toEqual(clean);
  }
}
