/** Formats the soak report as text. */
import { table as columns } from '../../src/cli/terminal/text.ts';
import type { SoakReport } from '../soak.ts';

type Document = SoakReport & { readonly faults: readonly string[] };

const table = (head: readonly string[], rows: readonly (readonly (string | number)[])[]): string =>
  columns(
    head,
    rows.map((row) => row.map(String)),
    Number.POSITIVE_INFINITY,
  );

export function soakText(report: Document): string {
  const { kinds, troubles, processes, failures, faults } = report;
  const kindRows = Object.entries(kinds).map(([kind, { asked, answered, elsewhere, ms }]) => [
    ...[kind, asked, answered, elsewhere, asked - answered],
    ...[ms.p50, ms.p95, ms.p99, ms.max],
  ]);
  const processRows = processes.slice(0, 10).map((one) => [
    ...[one.node, one.minutes, one.cpuSeconds],
    ...(['residentMib', 'heapMib', 'buffersMib', 'files', 'diskMib'] as const).map((gauge) => {
      const trend = one[gauge];
      if (trend === undefined) return '-';
      const { first, last, perHour, noise } = trend;
      return `${first} > ${last} (${perHour}/h, noise ${noise})`;
    }),
  ]);
  const causes = Object.entries(kinds).flatMap(([kind, { failed }]) =>
    Object.entries(failed).map(([cause, count]) => `${count} x ${kind}: ${cause}\n`),
  );
  return [
    `${report.answered} of ${report.asked} answered in ${report.minutes} minutes: `,
    `${(100 * report.ratio).toFixed(3)} %; seed ${report.seed}, machine overloaded ${report.overloaded ?? '?'} %\n`,
    `${Object.entries(troubles)
      .map(([disruption, count]) => `${disruption} ${count}`)
      .join(', ')}\n\n`,
    table(
      ['KIND', 'ASKED', 'ANSWERED', 'ELSEWHERE', 'FAILED', 'P50 MS', 'P95', 'P99', 'MAX'],
      kindRows,
    ),
    `\nprocesses, the longest first; ${report.spared} was never killed or stopped\n`,
    table(
      ['NODE', 'MINUTES', 'CPU S', 'RESIDENT MIB', 'HEAP MIB', 'BUFFERS MIB', 'FILES', 'DISK MIB'],
      processRows,
    ),
    ...(causes.length === 0 ? [] : ['\nfailures\n', ...causes]),
    ...failures.slice(0, 5).map(({ at, kind, tried }) => `${at} ${kind}: ${tried.join(' | ')}\n`),
    faults.length === 0
      ? '\nall well\n'
      : `\nwrong:\n${faults.map((one) => `- ${one}\n`).join('')}`,
  ].join('');
}
