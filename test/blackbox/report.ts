/** Counts operations, and formats counts and violations. */
import { dueTakeovers } from './checks/leases.ts';
import { requestOf } from './checks/signatures.ts';
import { all, type History, LIBRARY, type Operation, successes } from './history.ts';
import type { Violation } from './properties.ts';

const EXAMPLES = 2;
const OPERATIONS = 8;

const timeOf = (ms: number): string => new Date(ms).toISOString().slice(11, 23);

function formatOperation(op: Operation): string {
  const outcome =
    op.result === 'ok'
      ? op.output && `ok ${JSON.stringify(op.output)}`
      : `${op.result} ${op.code} ${JSON.stringify(op.error ?? '')}`;
  const request = `${timeOf(op.begin)}..${timeOf(op.end)} ${op.host} ${op.kind} ${JSON.stringify(op.input)}`;
  return outcome ? `${request} => ${outcome}` : request;
}

/** Shows a few examples of each violated property, and the faults of the round. */
export function formatViolations(history: History, violations: readonly Violation[]): string {
  const lines: string[] = [];
  for (const [property, cases] of Map.groupBy(violations, (one) => one.property)) {
    lines.push(`VIOLATED ${property} (${cases.length})`);
    for (const { text, operations } of cases.slice(0, EXAMPLES)) {
      const shown = operations.slice(0, OPERATIONS).sort((a, b) => a.begin - b.begin);
      lines.push(`  ${text}`, ...shown.map((op) => `    ${formatOperation(op)}`));
    }
  }
  lines.push('faults in this round:');
  for (const { begin, end, host, input } of all(history, 'fault')) {
    lines.push(`    ${timeOf(begin)}..${timeOf(end)} ${host} ${input.fault} ${input.detail ?? ''}`);
  }
  return lines.join('\n');
}

function labelOf(op: Operation): string {
  if (op.kind === 'sign' && 'key' in op.input && op.input.key.startsWith('burst-'))
    return `sign ${op.input.key}`;
  if (op.host === LIBRARY && 'address' in op.input && ['read', 'write'].includes(op.kind))
    return `library ${op.kind}`;
  if ('what' in op.input) return `earlier ${op.input.what}`;
  if ('address' in op.input && op.input.address.startsWith('stored/')) return `${op.kind} stored`;
  if ('address' in op.input && op.kind === 'write' && op.input.address.startsWith('kept/'))
    return 'ack' in op.input ? 'write kept offline' : 'write kept';
  if (op.kind === 'write') {
    const { value, ifVersion, ack } = (op as Operation<'write'>).input;
    const mode = ifVersion !== undefined ? 'conditional' : ack ? 'offline' : 'quorum';
    return `${value === null ? 'delete' : 'write'} ${mode}`;
  }
  const { input } = op;
  if ('isHostPaused' in input) return 'read paused';
  if ('of' in input) return `takeover ${input.of}`;
  if ('isEvent' in input) return 'ttl-event';
  if ('lagged' in input && input.lagged) return 'kept-event lagged';
  if ('isListing' in input) return 'read listing';
  if ('consistent' in input) return input.consistent ? 'read consistent' : 'read stale';
  if ('call' in input) return `library ${input.call}`;
  if ('event' in input) return `${op.kind} ${input.event}`;
  if ('change' in input) return `${op.kind} ${input.change}`;
  return op.kind;
}

export class Counts {
  rounds = 0;
  slowestRecoverySeconds = 0;
  /** The time for the initial data, for the changes of hosts, and for reading all data back. */
  readonly seconds = { fill: 0, changes: 0, verify: 0 };
  /** The takeovers that had a time limit, and the longest time that one took beyond its TTL. */
  readonly takeovers = { timed: 0, duringFaults: 0, slowestMs: 0 };
  /** For each key: the distinct signatures, and those whose session also signed another request. */
  readonly signatures: Record<string, { total: number; shared: number; largestSession: number }> =
    {};
  /** The requests that were in flight when a fault began. */
  readonly interrupted = { sign: 0, read: 0, write: 0 };
  readonly operations: Record<string, Record<Operation['result'], number>> = {};
  readonly faults: Record<string, number> = {};
  readonly violations: Record<string, number> = {};

  add(history: History, violations: readonly Violation[]): void {
    this.rounds++;
    for (const op of history.operations) if (op.kind !== 'fault') this.#count(labelOf(op), op);
    for (const attempts of Map.groupBy(all(history, 'write'), (op) => op.input.key).values()) {
      const retries = attempts.sort((a, b) => a.begin - b.begin).slice(1);
      for (const op of retries) this.#count('write retries (also above)', op);
    }
    for (const { input } of all(history, 'fault'))
      this.faults[input.fault] = (this.faults[input.fault] ?? 0) + 1;
    for (const { op, faults } of dueTakeovers(history)) {
      const { takeovers } = this;
      takeovers.timed++;
      if (faults.length > 0) takeovers.duringFaults++;
      const lateMs = Math.round(op.end - op.begin - op.input.ttlMs);
      takeovers.slowestMs = Math.max(takeovers.slowestMs, lateMs);
    }
    this.#countSessions(history);
    const starts = all(history, 'fault').map(({ begin }) => begin);
    for (const kind of ['sign', 'read', 'write'] as const) {
      this.interrupted[kind] += all(history, kind).filter(({ begin, end }) =>
        starts.some((start) => begin < start && start < end),
      ).length;
    }
    for (const { property } of violations)
      this.violations[property] = (this.violations[property] ?? 0) + 1;
  }

  /** Returns the labels under which no operation succeeded. */
  withoutSuccess(labels: readonly string[]): string[] {
    return [...new Set(labels)].filter((label) => !this.operations[label]?.ok);
  }

  format(): string {
    const row = (label: string, ...cells: (string | number)[]): string =>
      label.padEnd(30) + cells.map((cell) => String(cell).padStart(9)).join('');
    const list = (counts: Record<string, number>): string =>
      Object.entries(counts)
        .map((entry) => entry.join(' '))
        .sort()
        .join(', ') || 'none';
    return [
      row('OPERATION', 'OK', 'FAILED', 'UNKNOWN'),
      ...Object.entries(this.operations)
        .map(([label, { ok, failed, unknown }]) => row(label, ok, failed, unknown))
        .sort(),
      `rounds: ${this.rounds}; slowest recovery: ${this.slowestRecoverySeconds} s`,
      `seconds: ${list(this.seconds)}`,
      `takeovers: ${list(this.takeovers)}`,
      ...Object.entries(this.signatures).map(
        ([key, { total, shared, largestSession }]) =>
          `signatures of ${key}: ${shared} of ${total} shared a session; the largest had ${largestSession}`,
      ),
      `in flight when a fault began: ${list(this.interrupted)}`,
      `faults: ${list(this.faults)}`,
      `violations: ${list(this.violations)}`,
    ].join('\n');
  }

  #countSessions(history: History): void {
    const bySession = Map.groupBy(successes(history, 'sign'), ({ output }) => output.sessionId);
    for (const signed of bySession.values()) {
      const { key } = signed[0]!.input;
      const { size } = new Set(signed.map(requestOf));
      this.signatures[key] ??= { total: 0, shared: 0, largestSession: 0 };
      const counts = this.signatures[key];
      counts.total += size;
      if (size > 1) counts.shared += size;
      counts.largestSession = Math.max(counts.largestSession, size);
    }
  }

  #count(label: string, { result }: Operation): void {
    this.operations[label] ??= { ok: 0, failed: 0, unknown: 0 };
    this.operations[label][result]++;
  }
}
