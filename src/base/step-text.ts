/**
 * The text form of the remaining steps of a restore or a host replacement. The daemon repeats each
 * step among its warnings, for clients that do not know the field `steps`.
 * @module
 */
import { joinNames } from './counted.ts';

export interface Step {
  /** Names of hosts, or a description such as `the new host`. Empty if the operator only waits. */
  readonly hosts: readonly string[];
  readonly text: string;
  /** Words in capitals stand for values that only the operator knows. */
  readonly command: string | null;
}

export const stepText = ({ hosts, text }: Step): string =>
  hosts.length === 0 ? text : `on ${joinNames(hosts)}: ${text}`;

export const stepWarnings = (steps: readonly Step[]): readonly string[] =>
  steps.map((step, i) => {
    const run = step.command === null ? '' : `: run \`${step.command}\``;
    return `step ${i + 1} of ${steps.length}, ${stepText(step)}${run}`;
  });
