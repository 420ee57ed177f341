/** The results of a test run, and the Vitest reporter that collects them. */
import { writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';

export interface TestName {
  /** Relative to the project root. */
  readonly file: string;
  /** The titles of the enclosing suites and of the test, separated by ` > `. */
  readonly title: string;
}

export interface Failure extends TestName {
  readonly message: string;
}

export interface Report {
  readonly passed: number;
  /** Includes errors outside of tests, such as a failed hook or an unhandled rejection. */
  readonly failed: readonly Failure[];
  readonly skipped: readonly TestName[];
}

interface RunError {
  readonly message: string;
  readonly stack?: string | undefined;
}

export const totals = ({ passed, failed, skipped }: Report): string =>
  `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`;

function reportOf(modules: readonly TestModule[], unhandled: readonly RunError[]): Report {
  let passed = 0;
  const failed: Failure[] = [];
  const skipped: TestName[] = [];
  const fail = (file: string, title: string, errors: readonly RunError[]): void => {
    const message = errors.map((error) => error.stack ?? error.message).join('\n');
    failed.push({ file, title, message });
  };
  for (const module of modules) {
    const file = relative('.', module.moduleId);
    if (module.errors().length > 0) fail(file, 'outside of a test', module.errors());
    for (const suite of module.children.allSuites()) {
      if (suite.errors().length > 0) fail(file, suite.fullName, suite.errors());
    }
    for (const test of module.children.allTests()) {
      const result = test.result();
      if (result.state === 'passed') passed++;
      else if (result.state === 'failed') fail(file, test.fullName, result.errors);
      else skipped.push({ file, title: test.fullName });
    }
  }
  for (const error of unhandled) fail('vitest', 'unhandled error', [error]);
  return { passed, failed, skipped };
}

/** Ends the output with the totals. If `TEST_REPORT` names a file, also saves the report there. */
export class TotalsReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly RunError[]): void {
    const report = reportOf(modules, unhandled);
    const file = process.env.TEST_REPORT;
    if (file !== undefined) writeFileSync(file, JSON.stringify(report));
    process.stdout.write(`${totals(report)}\n`);
  }
}
