/**
 * The text form of the remaining steps of a restore or a host replacement. The daemon repeats each
 * step among its warnings, for clients that do not know the field `steps`.
 * @module
 */
import { joinNames } from './counted.ts';
import { run, type Warning, warning } from './warning.ts';

export interface Step {
  /** Names of hosts, or a description such as `the new host`. Empty if the operator only waits. */
  readonly hosts: readonly string[];
  readonly text: string;
  /** Words in capitals stand for values that only the operator knows. */
  readonly command: string | null;
}

export const stepText = ({ hosts, text }: Step): string =>
  hosts.length === 0 ? text : `on ${joinNames(hosts)}: ${text}`;

export const stepWarnings = (steps: readonly Step[]): readonly Warning[] =>
  steps.map((step, i) =>
    warning(
      'steps-remain',
      `step ${i + 1} of ${steps.length}, ${stepText(step)}`,
      step.command === null
        ? 'when this step is done, check the status for the next one'
        : run(step.command),
    ),
  );
