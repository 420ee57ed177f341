/** Formats the soak report as text. */
import { table as columns } from '../../src/cli/terminal/text.ts';
import type { SoakReport } from '../soak.ts';
import { GAUGES } from './gauges.ts';

type Document = SoakReport & { readonly problems: readonly string[] };

const table = (head: readonly string[], rows: readonly (readonly (string | number)[])[]): string =>
  columns(
    head,
    rows.map((row) => row.map(String)),
    Number.POSITIVE_INFINITY,
  );

export function soakText(report: Document): string {
  const { kinds, faults, processes, failures, problems } = report;
  const kindRows = Object.entries(kinds).map(([kind, { requests, succeeded, failovers, ms }]) => [
    ...[kind, requests, succeeded, failovers, requests - succeeded],
    ...[ms.p50, ms.p95, ms.p99, ms.max],
  ]);
  const processRows = processes.slice(0, 10).map((daemon) => [
    ...[daemon.host, daemon.minutes, daemon.cpuSeconds],
    ...GAUGES.map((gauge) => {
      const trend = daemon[gauge];
      if (trend === undefined) return '-';
      const { first, last, perHour, noise } = trend;
      return `${first} -> ${last} (${perHour}/h, noise ${noise})`;
    }),
  ]);
  const causes = Object.entries(kinds).flatMap(([kind, { failed }]) =>
    Object.entries(failed).map(([cause, count]) => `${count} x ${kind}: ${cause}\n`),
  );
  const stable = processes.find(({ host }) => host === report.stableHost);
  const isTooShort = stable?.heapMib?.flat === undefined;
  return [
    `${report.succeeded} of ${report.requests} requests succeeded in ${report.minutes} minutes: `,
    `${(100 * report.ratio).toFixed(3)} %; seed ${report.seed}, CPU pressure ${report.cpuPressure ?? '?'} %\n`,
    `faults: ${Object.entries(faults)
      .map(([fault, count]) => `${fault} ${count}`)
      .join(', ')}\n\n`,
    table(
      ['KIND', 'REQUESTS', 'SUCCEEDED', 'FAILOVERS', 'FAILED', 'P50 MS', 'P95', 'P99', 'MAX'],
      kindRows,
    ),
    `\nprocesses, longest-lived first; ${report.stableHost} was never killed or stopped\n`,
    table(
      [
        'HOST',
        'MINUTES',
        'CPU S',
        'RESIDENT MIB',
        'ANONYMOUS MIB',
        'HEAP MIB',
        'CODE MIB',
        'BUFFERS MIB',
        'FILES',
        'DISK MIB',
      ],
      processRows,
    ),
    ...(causes.length === 0 ? [] : ['\nfailures\n', ...causes]),
    ...failures.slice(0, 5).map(({ at, kind, tried }) => `${at} ${kind}: ${tried.join(' | ')}\n`),
    ...(isTooShort ? ['\nleak check skipped: the run has too few samples\n'] : []),
    problems.length === 0
      ? '\npassed\n'
      : `\nfailed:\n${problems.map((problem) => `- ${problem}\n`).join('')}`,
  ].join('');
}
