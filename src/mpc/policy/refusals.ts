/**
 * Counts the requests to sign or decrypt that are refused by policy, for the metrics and the webhook.
 * The counts become metric series, so their cardinality is bounded.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import { isKnownRule } from '../request-errors.ts';

export interface RefusalCount {
  /** The key's name. */
  readonly key: string;
  /** The error's `details.rule`, or `other` if the holders' reasons differ or are unknown. */
  readonly rule: string;
  /** A `requester` failed its own client's request. A `holder` refused another host's. */
  readonly role: 'requester' | 'holder';
  readonly count: number;
}

/** Beyond this number of series, a new one is counted under {@link OTHER_KEYS}. */
const MAX_SERIES = 200;
/** Not a valid key name. */
const OTHER_KEYS = '(other)';

export const seriesOf = ({ key, rule, role }: RefusalCount): string => `${role} ${rule} ${key}`;

/** Adds a refusal to the count of its series. */
export function addRefusal(counts: Map<string, RefusalCount>, refusal: RefusalCount): void {
  const id = seriesOf(refusal);
  counts.set(id, { ...refusal, count: refusal.count + (counts.get(id)?.count ?? 0) });
}

export class Refusals {
  /** They get the key's name even if the counters have no room for it. */
  readonly listeners = new Listeners<RefusalCount>();
  readonly #counts = new Map<string, RefusalCount>();

  /** Ignores other errors, and the conflicts between revocation lists, which a CA resolves itself. */
  add(key: string, role: RefusalCount['role'], error: unknown, count = 1): void {
    if (!(error instanceof BzzzError) || error.code !== 'REFUSED_BY_POLICY') return;
    const { rule } = error.details;
    if (rule === 'ca-outdated') return;
    // The rule may come from another host.
    const refusal = { key, rule: isKnownRule(rule) ? rule : 'other', role, count };
    const hasRoom = this.#counts.size < MAX_SERIES || this.#counts.has(seriesOf(refusal));
    addRefusal(this.#counts, hasRoom ? refusal : { ...refusal, key: OTHER_KEYS });
    this.listeners.emit(refusal);
  }

  counts(): readonly RefusalCount[] {
    return [...this.#counts.values()];
  }
}
