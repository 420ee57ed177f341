/**
 * Records a test run as text: one line for each message that arrived or was lost, followed by the
 * reaction of the machine. Tests compare this text with the expected one.
 *
 * ```text
 * A -> B: vote 3 @4          a message of term 3 from a node with epoch 4
 * A -x B: vote 3 @4          the same, but lost
 * B: keeps 3 for A           B stores term 3 and a vote for A
 * B: keeps 3 for A, +D @5 in 3   also the accepted admission of D as epoch 5, ballot 3
 * ```
 */
import type { PeerId } from '../../src/base/brands.ts';
import type {
  Accepted,
  ElectionEffect,
  HardState,
  Message,
} from '../../src/election/machine/types.ts';
import type { Change, EntryBody } from '../../src/roster/entry.ts';
import type { Toy } from '../sim/toy.ts';

const SIGNS = { admit: '+', remove: '-', promote: '^', demote: 'v' } as const;

/** `+D` admits D, `-D` removes it, `^D` promotes it and `vD` demotes it. */
export const formatChange = (change: Change): string =>
  change.kind === 'recover'
    ? `recover ${change.voters.join()}`
    : change.kind === 'harden'
      ? 'harden'
      : `${SIGNS[change.kind]}${change.peer}`;

const bodyWord = (body: EntryBody): string => `${formatChange(body.change)} @${body.epoch}`;

const acceptedWord = (accepted: Accepted | null): string =>
  accepted === null ? '' : `, ${bodyWord(accepted.body)} in ${accepted.ballot}`;

export const formatHardState = ({ term, votedFor, accepted }: HardState): string =>
  `${term} for ${votedFor ?? 'nobody'}${acceptedWord(accepted)}`;

/** Formats a message, without its sender. */
export function formatMessage(toy: Toy, message: Message): string {
  const { type, term } = message;
  switch (message.type) {
    case 'pre-vote':
      return `${type} ${term} @${message.epoch}`;
    case 'vote':
      return `${type} ${term} @${message.epoch}${message.transfer ? ', handed over' : ''}`;
    case 'pre-vote-reply':
      return `${type} ${term} ${message.refusal ?? 'yes'}`;
    case 'vote-reply':
      return `${type} ${term} ${message.refusal ?? 'yes'}${acceptedWord(message.accepted)}`;
    case 'beat':
    case 'beat-reply':
      return `${type} ${term} #${message.round} @${message.epoch}`;
    case 'propose':
      return `${type} ${term} ${bodyWord(message.body)}`;
    case 'propose-reply':
      return `${type} ${term} ${message.signature === null ? 'no' : 'signed'}`;
    case 'entry':
      return `${type} ${term} ${formatEntry(toy, message.entry)}`;
    default:
      return `${type} ${term}`;
  }
}

/** An invalid entry, for tests. */
export const GARBAGE = Uint8Array.of(255);

function formatEntry(toy: Toy, bytes: Uint8Array): string {
  if (bytes === GARBAGE) return 'rubbish';
  const { body, ballot, signers } = toy.openEntry(bytes);
  return `${bodyWord(body)} in ${ballot} by ${[...signers].join()}`;
}

/** Formats an effect. Returns undefined if its messages already show it. */
export function formatEffect(toy: Toy, effect: ElectionEffect): string | undefined {
  switch (effect.type) {
    case 'persist':
      return `keeps ${formatHardState(effect.hard)}`;
    case 'append':
      return `appends ${formatEntry(toy, effect.entry)}`;
    case 'done':
      return `done ${effect.id} @${effect.epoch}`;
    case 'refused':
      return `refused ${effect.id} ${effect.error.code}`;
    case 'leader': {
      const { leadership, trigger } = effect;
      const who = leadership === null ? 'none' : `${leadership.leader} in ${leadership.term}`;
      return `leader ${who} (${trigger})`;
    }
    case 'elected': {
      const voters = effect.votes.map((vote) => toy.openVote(vote).voter);
      return `elected ${effect.term} @${effect.epoch} by ${voters.join()} (${effect.trigger})`;
    }
    case 'deposed':
      return `deposed ${effect.term} (${effect.trigger})`;
    case 'evidence':
      return `evidence against ${effect.voter}`;
    case 'ignored':
      return `ignores ${effect.what} of ${effect.from}: ${effect.reason}`;
    default:
      return undefined;
  }
}

/** Template tag for an expected transcript. Empty lines are ignored. */
export const transcript = (text: TemplateStringsArray): readonly string[] =>
  (text[0] ?? '')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');

/** Converts `'ABC'` to three peer ids. */
export const peers = (names: string): readonly PeerId[] => [...names] as PeerId[];
