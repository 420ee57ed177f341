/**
 * `summary.ts REPORT...` ends the log of `.ci/run`. It lists every skip and failure in the reports,
 * and prints the totals on its last line. A skip that is not allowed counts as a failure, and so
 * does a missing report. Exits with 1 if anything failed.
 */
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { skipReason } from './allowed-skips.ts';
import { type Failure, type Report, type TestName, totals } from './report.ts';

/** Enough for the error and the top of its stack. */
const MESSAGE_LINES = 4;
const LINE_LENGTH = 300;

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function read(file: string): Report {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch (thrown) {
    const failure = { file, title: 'the run wrote no report', message: String(thrown) };
    return { passed: 0, failed: [failure], skipped: [] };
  }
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { 'failed-step': { type: 'string', multiple: true, default: [] } },
});
const reports = positionals.map(read);
const failed: Failure[] = reports.flatMap((report) => report.failed);
for (const title of values['failed-step']) {
  // Count a step only if no test explains its failure, as with a coverage threshold.
  if (failed.length > 0) print(`FAIL .ci/run > ${title}`);
  else failed.push({ file: '.ci/run', title, message: 'the step failed; see its output above' });
}

const skipped: TestName[] = [];
for (const test of reports.flatMap((report) => report.skipped)) {
  const reason = skipReason(test);
  if (reason === undefined) {
    const message = 'skipped, which scripts/test/allowed-skips.ts does not allow';
    failed.push({ ...test, message });
  } else {
    skipped.push(test);
    print(`SKIP ${test.file} > ${test.title}: ${reason}`);
  }
}

for (const { file, title, message } of failed) {
  print(`FAIL ${file} > ${title}`);
  for (const line of message.split('\n', MESSAGE_LINES)) print(`  ${line.slice(0, LINE_LENGTH)}`);
}
print(totals({ passed: reports.reduce((sum, { passed }) => sum + passed, 0), failed, skipped }));
process.exitCode = failed.length > 0 ? 1 : 0;
