/** Runs Vitest on small test files, and checks the verdict that `.ci/run` derives from its report. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { ALLOWED_SKIPS } from '../../scripts/test/allowed-skips.ts';

const root = resolve(import.meta.dirname, '../..');
const VECTOR_TESTS = 'test/threshold/vectors.test.ts';
let dir: string;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'bzzz-summary-'));
  return () => rmSync(dir, { recursive: true });
});

function run(program: string, args: readonly string[], env = {}) {
  const { status, stdout } = spawnSync(process.execPath, [join(root, program), ...args], {
    cwd: dir,
    env: { PATH: process.env.PATH, NO_COLOR: '1', TEST_REPORT: 'report.json', ...env },
    encoding: 'utf8',
  });
  return { status, stdout, last: stdout.trimEnd().split('\n').at(-1) };
}

function vitest(file: string, source: string) {
  mkdirSync(dirname(join(dir, file)), { recursive: true });
  writeFileSync(join(dir, file), `it('passes', () => {});\n${source}`);
  writeFileSync(
    join(dir, 'vitest.config.mjs'),
    `import { TotalsReporter } from ${JSON.stringify(join(root, 'scripts/test/report.ts'))};
    export default { test: { globals: true, reporters: ['default', new TotalsReporter()] } };`,
  );
  return run('node_modules/vitest/vitest.mjs', ['run']);
}

const summary = (env = {}, ...args: readonly string[]) =>
  run('scripts/test/summary.ts', ['report.json', ...args], env);

it('fails on every kind of skip that is not listed, although Vitest passes', () => {
  const skips = `it.skip('a', () => {}); it('b'); it('c', ({ skip }) => skip());
    describe.skip('d', () => it('e', () => {}));`;
  expect(vitest(VECTOR_TESTS, skips)).toMatchObject({
    status: 0,
    last: '1 passed, 0 failed, 4 skipped',
  });
  expect(summary({ TEST_VECTORS: 'missing' })).toEqual({
    status: 1,
    stdout: expect.stringContaining(`FAIL ${VECTOR_TESTS} > d > e\n  skipped`),
    last: '1 passed, 4 failed, 0 skipped',
  });
});

it('accepts a listed skip only while its reason is true', () => {
  vitest(VECTOR_TESTS, `it.skip('vectors', () => {});`);
  expect(summary({ TEST_VECTORS: 'missing' })).toEqual({
    status: 0,
    stdout: expect.stringContaining('> vectors: the public test vectors are not installed'),
    last: '1 passed, 0 failed, 1 skipped',
  });
  expect(summary({ TEST_VECTORS: dir }).status).toBe(1);
});

it('counts failed tests, failed hooks and unhandled errors', () => {
  const failures = `const fail = () => { throw new Error('planted'); };
    it('a', fail);
    afterAll(fail);
    describe('b', () => {
      afterAll(fail);
      it('c', () => new Promise((done) => { setTimeout(fail); setTimeout(done, 10); }));
    });`;
  const expected = { status: 1, last: '2 passed, 4 failed, 0 skipped' };
  expect(vitest('a.test.ts', failures)).toMatchObject(expected);
  expect(summary()).toMatchObject(expected);
});

it('fails if a report is missing, or if a step failed although its tests passed', () => {
  expect(summary()).toMatchObject({ status: 1, last: '0 passed, 1 failed, 0 skipped' });
  writeFileSync(join(dir, 'report.json'), JSON.stringify({ passed: 1, failed: [], skipped: [] }));
  expect(summary().status).toBe(0);
  expect(summary({}, '--failed-step', 'coverage')).toMatchObject({
    status: 1,
    last: '1 passed, 1 failed, 0 skipped',
  });
});

it('lists only tests that exist', () => {
  for (const [file, title] of ALLOWED_SKIPS.flatMap(({ tests }) => Object.entries(tests))) {
    expect(readFileSync(join(root, file), 'utf8')).toContain(title);
  }
});
