/**
 * Mutation tests for security checks: `npm run test:mutants -- [FILTER...]`. For each rule in
 * rules/, it removes the check in a copy of the checkout, and expects the rule's test to fail. A
 * filter is the name of a file in that folder, or several words of a rule.
 */
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import type { Edit } from '../sim/mutants.ts';

interface Mutant extends Edit {
  readonly topic: string;
  readonly rule: string;
  readonly test: string;
  /** A part of the title of the test that must fail. */
  readonly title: string;
}

export const root = resolve(import.meta.dirname, '../..');

export async function loadMutants(): Promise<readonly Mutant[]> {
  const folder = join(import.meta.dirname, 'rules');
  const mutants: Mutant[] = [];
  for (const name of readdirSync(folder)) {
    for (const one of (await import(join(folder, name))).default)
      mutants.push({ ...one, topic: basename(name, '.ts') });
  }
  return mutants;
}

/** A file that fails to load has no failed tests, so a syntax error does not count as a detection. */
function runTests(copy: string, test: string, titles: readonly string[]) {
  const report = join(copy, 'report.json');
  rmSync(report, { force: true });
  const pattern = titles.map((title) => title.replaceAll(/[^\w ]/g, '\\$&')).join('|');
  const options = ['-t', pattern, '--bail=1', '--reporter=json', `--outputFile=${report}`];
  spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', test, ...options], {
    cwd: copy,
    stdio: 'ignore',
  });
  const { numPassedTests: passed, numFailedTests: failed } = JSON.parse(
    readFileSync(report, 'utf8'),
  );
  return { passed, failed };
}

function isDetected(copy: string, { file, snippet, replacement, test, title }: Mutant): boolean {
  const path = join(copy, file);
  const source = readFileSync(path, 'utf8');
  writeFileSync(
    path,
    source.replace(snippet, () => replacement),
  );
  const { failed } = runTests(copy, test, [title]);
  writeFileSync(path, source);
  return failed > 0;
}

if (import.meta.main) {
  const filters = process.argv.slice(2);
  const mutants = (await loadMutants()).filter(
    ({ topic, rule }) =>
      filters.length === 0 ||
      filters.some((one) => one === topic || (one.includes(' ') && rule.includes(one))),
  );
  const copy = mkdtempSync(join(tmpdir(), 'bzzz-mutants-'));
  let detected = 0;
  try {
    const filter = (path: string) => !['node_modules', '.git', 'build'].includes(basename(path));
    cpSync(root, copy, { recursive: true, filter });
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'));
    for (const [test, group] of Map.groupBy(mutants, (one) => one.test)) {
      const { passed, failed } = runTests(
        copy,
        test,
        group.map(({ title }) => title),
      );
      if (passed === 0 || failed > 0) {
        console.log(`BROKEN    ${test} does not pass with the unchanged source`);
        continue;
      }
      for (const mutant of group) {
        const isFound = isDetected(copy, mutant);
        if (isFound) detected++;
        console.log(`${isFound ? 'detected' : 'MISSED  '}  ${mutant.topic}: ${mutant.rule}`);
      }
    }
  } finally {
    rmSync(copy, { recursive: true });
  }
  console.log(`${detected} of ${mutants.length} mutants detected`);
  process.exitCode = detected > 0 && detected === mutants.length ? 0 : 1;
}
