/**
 * Formats one event from the daemon's event stream as a line of text or JSON, for `events` and
 * `session watch`.
 * @module
 */
import { counted } from '../../base/counted.ts';
import type { ControlEvent } from './client.ts';
import type { NameLookup } from './host-names.ts';
import { cutMiddle, visible } from './text.ts';

/** Explanations for event kinds whose names are not self-explanatory. */
const MEANING: Readonly<Record<string, string>> = {
  'leader.elected': 'this host became the leader',
  'leader.changed': 'a leader was elected',
  'leader.lost': 'the leader was lost',
  'leader.deposed': 'this host is no longer the leader',
  'election.refused': 'rejected an election message',
  'election.equivocation': 'a voter voted twice in one term',
  'job.assigned': 'a job was assigned',
  'job.adopted': 'took over a job from an offline host',
  'job.done': 'a job completed',
  'job.failed': 'a job failed',
  'session.gathering': 'key generation is waiting for holders that discovery cannot find',
  'backend.switched': 'the component switched to another backend',
  'backend.fallback': 'fell back to the local backend',
  'backend.recovery': 'resumed using the network backend',
  'backend.replayed': 'replicated the writes made during the fallback',
  'backend.queue_full': 'the replication queue is full',
  dead_letter: 'other hosts rejected a record',
  'config.reloaded': 'the configuration was reloaded',
  'config.refused': 'the configuration is invalid and was not applied',
  'state.transferred': 'received the job table from the previous leader',
};

/**
 * The explanations that `--quiet` prints. Do not reword them: scripts split these lines at spaces,
 * so a different number of words would move the fields that follow.
 */
const QUIET_MEANING: Readonly<Record<string, string>> = {
  'leader.elected': 'this node leads',
  'leader.changed': 'there is a leader',
  'leader.lost': 'the leader is lost',
  'leader.deposed': 'this node leads no more',
  'election.refused': 'what a member said of who leads was refused',
  'election.equivocation': 'a voter voted twice in one term',
  'job.assigned': 'a job was given out',
  'job.adopted': 'a job of a lost host was taken over',
  'job.done': 'a job is done',
  'job.failed': 'a job failed',
  'session.gathering': 'a key waits for parties that discovery does not find',
  'backend.switched': 'another backend serves it from here on',
  'backend.fallback': 'the network is given up for now',
  'backend.recovery': 'the network is used again',
  'backend.replayed': 'the network has what was written meanwhile',
  'backend.queue_full': 'a write waits in the journal alone',
  dead_letter: 'a record that the others refuse',
  'config.reloaded': 'the configuration was read again',
  'config.refused': 'the configuration is bad, and nothing changed',
  'state.transferred': 'the job table came from the leader before',
};

const PEER_ID = /^12D3KooW[1-9A-HJ-NP-Za-km-z]{38,56}$/;

/**
 * Formats an event as `TIME KIND (explanation) key=value ...`.
 * @param options.json whether to return the unchanged JSON document instead.
 * @param options.full whether to print whole peer ids.
 * @param options.quiet whether to use the wording that is stable across releases.
 * @param nameOf replaces the peer ids among the values with host names.
 */
export function eventLine(
  event: ControlEvent,
  options: { readonly json: boolean; readonly full: boolean; readonly quiet?: boolean },
  nameOf: NameLookup = (peerId) => (options.full ? peerId : cutMiddle(peerId)),
): string {
  const fallback: Record<string, unknown> = { kind: event.event };
  const document = { ...fallback, ...(event.data as Record<string, unknown>) };
  if (options.json) return `${JSON.stringify(document)}\n`;
  if (event.event === 'lagged') {
    if (document.missed === undefined) return '... events may have been lost\n';
    return `... ${counted(Number(document.missed), 'event was', 'events were')} lost\n`;
  }
  const kind = String(document.kind);
  const meanings = options.quiet === true ? QUIET_MEANING : MEANING;
  const meaning = Object.hasOwn(meanings, kind) ? `(${meanings[kind]})` : '';
  const data = Object.entries((document.data ?? {}) as Record<string, unknown>).map(
    ([name, value]) => `${name}=${valueText(value, nameOf)}`,
  );
  const words = [document.time, kind, meaning, ...data].filter((word) => word !== '');
  return `${visible(words.join(' '))}\n`;
}

function valueText(value: unknown, nameOf: NameLookup): string {
  if (typeof value === 'string') return PEER_ID.test(value) ? nameOf(value) : value;
  const isPlainList = Array.isArray(value) && value.every((item) => typeof item !== 'object');
  if (isPlainList) return value.map((item) => valueText(item, nameOf)).join(',');
  return JSON.stringify(value);
}
