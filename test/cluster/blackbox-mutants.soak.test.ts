/** Mutation tests for the black-box checker. Each runs one round against a build with one bug. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../../scripts/root.ts';
import { withoutNamespaces } from '../blackbox/faults.ts';
import type { Edit } from '../sim/mutants.ts';
import { runChecker } from '../support/blackbox.ts';
import { BLACKBOX_MUTANTS } from '../support/blackbox-mutants.ts';
import { lanMissing } from '../support/netns.ts';

const BUILD_INPUTS = ['bin', 'bootstrap', 'scripts', 'src', 'package.json', 'tsconfig.json'];

/** Builds an edited copy. Daemons run from a bundle, which the simulators' loader hook cannot edit. */
function buildMutant(checkout: string, edits: readonly Edit[]): void {
  for (const name of BUILD_INPUTS)
    cpSync(join(root, name), join(checkout, name), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'));
  for (const { file, snippet, replacement } of edits) {
    const parts = readFileSync(join(checkout, file), 'utf8').split(snippet);
    expect(parts.length - 1, `occurrences of "${snippet}" in ${file}`).toBe(1);
    writeFileSync(join(checkout, file), parts.join(replacement));
  }
  execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: checkout });
}

it.for(BLACKBOX_MUTANTS)(
  '$expects is violated if $name',
  async ({ edits, options, expects }, { onTestFinished, signal, skip }) => {
    const needsLan = withoutNamespaces(options.faults.split(',')).join() !== options.faults;
    const missing = needsLan ? lanMissing() : undefined;
    if (missing) skip(missing);
    const checkout = mkdtempSync(join(tmpdir(), 'bzzz-mutant-'));
    onTestFinished(() => rmSync(checkout, { recursive: true }));
    buildMutant(checkout, edits);

    const out = join(root, 'build/blackbox', `mutant-${expects}-${Date.now()}`);
    const args = Object.entries({ fill: 8, ...options, checkout, out }).map(
      ([name, value]) => `--${name}=${value}`,
    );
    expect(await runChecker(signal, ...args)).toBe(1);
    const { violations } = JSON.parse(readFileSync(join(out, 'counts.json'), 'utf8'));
    expect(Object.keys(violations)).toContain(expects);
  },
);
