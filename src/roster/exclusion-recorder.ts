/**
 * Proposes the roster entries that make a rollback's exclusions permanent (exclusions.ts). Every
 * voter does so, because each may know of different hosts. It retries until there is a leader.
 * @module
 */

import { backoff } from '../base/backoff.ts';
import type { PeerId } from '../base/brands.ts';
import { errorText, toBzzzError } from '../base/errors.ts';
import type { Cancel, Env } from '../base/ports.ts';
import { Task } from '../base/task.ts';
import { nextExclusion } from './exclusions.ts';
import type { RosterService } from './service.ts';

const RETRY_MS = { first: 500, longest: 30_000 };

export class ExclusionRecorder {
  readonly #roster: RosterService;
  readonly #task: Task;
  #unsubscribe: Cancel | undefined;

  constructor(roster: RosterService, { clock, log }: Pick<Env, 'clock' | 'log'>) {
    this.#roster = roster;
    let failures = 0;
    /** The hosts that no second endorser has excluded yet. */
    const postponed = new Set<PeerId>();
    /** Returns the delay until the next attempt, or undefined if there is nothing to propose. */
    const proposeNext = async (): Promise<number | undefined> => {
      const { membership, rollback, view } = roster.chain;
      const next = nextExclusion(membership, rollback, postponed);
      if (next === undefined && postponed.size > 0) {
        postponed.clear();
        return backoff(failures++, RETRY_MS.first, RETRY_MS.longest);
      }
      if (next === undefined || !view.voters.includes(roster.self)) return undefined;
      try {
        await roster.propose(next.change, next.invitationId);
        failures = 0;
        return 0;
      } catch (thrown) {
        if (toBzzzError(thrown).code === 'APPROVAL_REQUIRED' && 'peer' in next.change) {
          postponed.add(next.change.peer);
          return 0;
        }
        const fields = { ...next.change, error: errorText(thrown) };
        log.info(fields, 'failed to record an excluded host in the roster; retrying');
        return backoff(failures++, RETRY_MS.first, RETRY_MS.longest);
      }
    };
    this.#task = new Task(clock, async ({ wait }) => {
      while (await wait(await proposeNext()));
    });
  }

  start(): void {
    this.#unsubscribe = this.#roster.onChange(() => this.#task.wake());
    this.#task.start();
  }

  async stop(): Promise<void> {
    this.#unsubscribe?.();
    await this.#task.stop();
  }
}
