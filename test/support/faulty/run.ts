/**
 * Measures the cost of a Byzantine member and prints it as JSON: `node test/support/faulty/run.ts
 * --minutes 10`.
 */
import { parseArgs } from 'node:util';
import { faultyMember } from './trial.ts';

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '1' } } });
const ROUNDS = 4;
const faultyMs = (Number(values.minutes) * 60_000) / ROUNDS;
const trial = await faultyMember({ rounds: ROUNDS, faultyMs, idleMs: faultyMs / 4 });
process.stdout.write(`${JSON.stringify(trial, undefined, 2)}\n`);
process.exit();
