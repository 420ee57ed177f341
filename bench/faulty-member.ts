/**
 * Measures what a Byzantine member costs five daemons that are signing. Idle and faulty phases
 * alternate, and `--minutes N` is the total length of the faulty ones.
 */
import { parseArgs } from 'node:util';
import { faultyMember, type PhaseTotals } from '../test/support/faulty/trial.ts';
import { report, round } from './stats.ts';

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '1' } } });
const ROUNDS = 4;
const faultyMs = (Number(values.minutes) * 60_000) / ROUNDS;
const rate = ({ signatures, ms }: PhaseTotals): number => signatures / ms;

const trial = await faultyMember({ rounds: ROUNDS, faultyMs, idleMs: faultyMs / 4 });
report('faulty-member', { rate_ratio: round(rate(trial.faulty) / rate(trial.idle), 2), ...trial });
process.exit();
