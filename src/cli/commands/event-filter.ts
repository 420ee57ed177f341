/**
 * The event filter options that `events` and `session watch` share.
 * @module
 */
import type { Command } from '../terminal/examples.ts';

/** The filter, as the daemon's event stream accepts it. */
export interface EventFilterOptions {
  readonly kind?: string;
  readonly session?: string;
  readonly state?: string;
  readonly role?: string;
}

export const addEventFilter = (command: Command): Command =>
  command
    .option('--session <id>', 'events of one session, by its id or the beginning of it')
    .option('--state <state>', 'events that tell this state, as `completed` or `waiting`')
    .option('--role <role>', 'events of hosts with this role, as `delegate`');
