/**
 * `npm run release:check` runs the tests for the six release criteria and prints each criterion
 * with its evidence. Exits with 1 if a test fails, is skipped or does not exist.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

interface Criterion {
  readonly says: string;
  /** The tests that prove the criterion, each as a file and part of a title. */
  readonly by: readonly (readonly [file: string, title: string])[];
}

const SCENARIOS = 'test/cluster/scenarios.test.ts';
const BACKENDS = 'test/cluster/backends.test.ts';

export const CRITERIA: readonly Criterion[] = [
  {
    says: 'all of it works on hybrid backends',
    by: [
      [SCENARIOS, 'on hybrid'],
      [SCENARIOS, 'hybrid: '],
    ],
  },
  {
    says: 'it works end to end on the real network',
    by: [
      [SCENARIOS, 'on dht'],
      [SCENARIOS, 'real: a write can be read'],
      ['test/daemons/main-job.test.ts', ''],
    ],
  },
  {
    says: 'it falls back when the network fails, and recovers',
    by: [
      [SCENARIOS, 'fallback'],
      [SCENARIOS, 'recovery'],
      [SCENARIOS, 'partition: '],
    ],
  },
  {
    says: 'local and real backends do the same',
    by: [[SCENARIOS, 'R130: a component serves requests']],
  },
  {
    says: 'backends are switched without a failed call',
    by: [
      [SCENARIOS, '100 switches'],
      [SCENARIOS, 'A7: '],
    ],
  },
  {
    says: 'operators see all of it',
    by: [[BACKENDS, 'metrics']],
  },
];

/** Vitest's JSON report. */
interface Report {
  readonly testResults: readonly {
    readonly name: string;
    readonly assertionResults: readonly {
      readonly fullName: string;
      readonly status: string;
      readonly duration?: number;
    }[];
  }[];
}

const root = resolve(import.meta.dirname, '../../..');

function run(files: readonly string[]): Report {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-release-'));
  try {
    const outputFile = join(dir, 'report.json');
    const args = ['vitest', 'run', ...files, '--reporter=json', `--outputFile=${outputFile}`];
    spawnSync('npx', args, { cwd: root, stdio: ['ignore', 'ignore', 'inherit'] });
    return JSON.parse(readFileSync(outputFile, 'utf8'));
  } finally {
    rmSync(dir, { recursive: true });
  }
}

function print(report: Report): boolean {
  let isWhole = true;
  for (const [i, { says, by }] of CRITERIA.entries()) {
    const shown = by.flatMap(([file, title]) => {
      const inFile = report.testResults.filter(({ name }) => name.endsWith(file));
      const found = inFile.flatMap(({ assertionResults }) =>
        assertionResults.filter(({ fullName }) => fullName.includes(title)),
      );
      return found.length > 0 ? found : [{ fullName: `${file}: ${title}`, status: 'missing' }];
    });
    const isShown = shown.every(({ status }) => status === 'passed');
    isWhole &&= isShown;
    console.log(`${i + 1}. ${isShown ? 'yes' : 'NO '}  ${says}`);
    for (const { fullName, status } of shown) console.log(`        ${status}  ${fullName}`);
  }
  return isWhole;
}

if (process.argv[1] === import.meta.filename) {
  const files = new Set(CRITERIA.flatMap(({ by }) => by.map(([file]) => file)));
  process.exitCode = print(run([...files])) ? 0 : 1;
}
