/**
 * `node count.mjs REPORT...` sums vitest's JSON reports and prints one line. Exits with 1 if a test
 * failed or a report is missing.
 */
import { readFileSync } from 'node:fs';

const sum = { passed: 0, failed: 0, skipped: 0 };
for (const file of process.argv.slice(2)) {
  try {
    const report = JSON.parse(readFileSync(file, 'utf8'));
    sum.passed += report.numPassedTests;
    sum.failed += report.numFailedTests;
    sum.skipped += report.numPendingTests + report.numTodoTests;
    if (!report.success) process.exitCode = 1;
  } catch (error) {
    console.log(`no report of a run: ${error.message}`);
    process.exitCode = 1;
  }
}
console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
