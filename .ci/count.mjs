/**
 * `node count.mjs REPORT...` lists the failures in vitest's JSON reports, so that the end of a long
 * log shows them, and prints the totals on its last line. Exits with 1 if a test failed or a report
 * is missing.
 */
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

/** Enough for the error and the top of its stack. */
const MESSAGE_LINES = 4;

function printFailure(title, message) {
  console.log(`FAIL ${title}`);
  for (const line of message.split('\n').slice(0, MESSAGE_LINES)) {
    console.log(`  ${line.slice(0, 300)}`);
  }
}

function printFailures({ name, message, assertionResults }) {
  const file = relative('.', name);
  // A file has its own message if it failed outside a test, for example in a hook.
  if (message) printFailure(file, message);
  for (const { status, fullName, failureMessages } of assertionResults) {
    if (status === 'failed') printFailure(`${file} > ${fullName}`, failureMessages.join('\n'));
  }
}

const sum = { passed: 0, failed: 0, skipped: 0 };
for (const file of process.argv.slice(2)) {
  try {
    const report = JSON.parse(readFileSync(file, 'utf8'));
    sum.passed += report.numPassedTests;
    sum.failed += report.numFailedTests;
    sum.skipped += report.numPendingTests + report.numTodoTests;
    report.testResults.forEach(printFailures);
    if (!report.success) process.exitCode = 1;
  } catch (error) {
    console.log(`no report of a run: ${error.message}`);
    process.exitCode = 1;
  }
}
console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
