/**
 * The options by which `events` and `session watch` choose among the events of the node.
 * @module
 */
import type { Command } from 'commander';

/** As the daemon takes them, see control/event-filter.ts. */
export interface EventChoice {
  readonly kind?: string;
  readonly session?: string;
  readonly state?: string;
  readonly role?: string;
}

/** Adds the options that both commands have. */
export const addEventChoice = (command: Command): Command =>
  command
    .option('--session <id>', 'events of one session, by its id or the beginning of it')
    .option('--state <state>', 'events that tell this state, as `completed` or `waiting`')
    .option('--role <role>', 'events of hosts with this role, as `delegate`');
