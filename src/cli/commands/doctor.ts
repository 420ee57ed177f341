/**
 * The `doctor` command. It prints the problems that were found with their remedies, any notes,
 * and a table of each member's reachability.
 * @module
 */

import type { Reach } from '../../net/diagnostics/types.ts';
import type { DiagnosisResponse } from '../../schemas/schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Command } from '../terminal/examples.ts';
import { fields, table } from '../terminal/text.ts';

const CONNECTION_RESULTS: Readonly<Record<Reach, string>> = {
  open: 'open',
  narrow: 'drops large packets',
  mute: 'daemon not responding',
  foreign: 'not bzzz',
  refused: 'refused',
  silent: 'timed out',
  'no-route': 'no route',
  'no-name': 'unknown host name',
};

const resultText = (reach: Reach | null): string =>
  reach === null ? 'not tested' : CONNECTION_RESULTS[reach];

function diagnosisText({ findings, notes = [], ways }: DiagnosisResponse, width: number): string {
  const entries = [...findings, ...notes.map((note) => ({ ...note, level: 'note' }))];
  const rows = entries.flatMap(({ level, text, remedy }, i) => [
    [level, text] as const,
    ['', `fix: ${remedy === entries[i - 1]?.remedy ? 'same as above' : remedy}`] as const,
  ]);
  const found = (findings.length === 0 ? 'no problems found\n' : '') + fields(rows);
  if (ways.length === 0) return found;
  const all = ways.map(({ name, there, back, detour, rttMs }) => [
    name,
    detour ? 'relayed' : resultText(there),
    resultText(back),
    rttMs === null ? '' : `${rttMs.toFixed(1)}ms`,
  ]);
  return `${found}\n${table(['HOST', 'OUTBOUND', 'INBOUND', 'RTT'], all, width)}`;
}

export function addDoctor(program: Command, act: Act): void {
  program
    .command('doctor')
    .description('Diagnose problems and suggest fixes (exit code 1 if any are found)')
    .examples('bzzz doctor')
    .action(
      act(async (context) => {
        const { examine } = await import('../doctor/examine.ts');
        const diagnosis = await examine(context);
        context.result(diagnosis, (d) => diagnosisText(d, context.tableWidth));
        return diagnosis.findings.length === 0 ? 0 : 1;
      }),
    );
}
