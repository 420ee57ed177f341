/**
 * The wording of the card for a pending change of the members. Pure.
 * @module
 */
import { callerText } from '../base/caller-text.ts';
import { counted, joinNames } from '../base/counted.ts';
import { byName, capitalized, type NameLookup, type Overview, span, type Tone } from './labels.ts';

export type MemberChange = Overview['memberChanges'][number]['details'];

export interface Viewpoint {
  readonly self: string;
  readonly now: string;
  readonly nameOf: NameLookup;
}

/** The text has code between backticks. */
export interface Advice {
  readonly text: string;
  readonly command?: string;
}

export function titleText(
  { change, host, isReplacement }: MemberChange,
  { nameOf }: Viewpoint,
): string {
  if (host === undefined) return 'Harden the cluster';
  const name = change === 'admit' ? (host.name ?? 'a new host') : nameOf(host.peerId);
  if (change === 'promote') return `Promote ${name} to voter`;
  if (change === 'demote') return `Demote ${name} to non-voter`;
  return `${capitalized(change)} ${name}${isReplacement ? ', as part of a host replacement' : ''}`;
}

const hostText = (peerId: string, { self, nameOf }: Viewpoint): string =>
  `${nameOf(peerId)}${peerId === self ? ' (this host)' : ''}`;

const LOCAL_CALLERS: ReadonlyMap<string, string> = new Map([
  ['owner', "the daemon's owner"],
  ['group', "a member of the daemon's group"],
]);

/** The requesting host has signed the request, but only it knows its caller. */
export function requestedByText({ origin }: MemberChange, view: Viewpoint): string {
  const { kind, caller } = origin;
  const host = hostText(origin.host, view);
  const isOwn = origin.host === view.self;
  const who = caller && (LOCAL_CALLERS.get(caller) ?? callerText(caller));
  if (kind === 'invitation')
    return `The new host, with an invitation from ${who ? `${who} on ` : ''}${host}`;
  if (kind === 'automatic')
    return isOwn
      ? `${host}, automatically`
      : `${host}, which reports that the request is automatic. This host cannot verify that.`;
  if (who === undefined) return `${host}. See its audit log for the person.`;
  return isOwn
    ? `${who} on ${host}`
    : `${host}, which reports that ${who} asked. This host cannot verify that.`;
}

export function expiryText({ origin }: MemberChange, { self, now, nameOf }: Viewpoint): string {
  const { kind, expiresAt } = origin;
  const host = nameOf(origin.host);
  if (kind === 'automatic') return `When ${host} stops asking.`;
  if (expiresAt === undefined)
    return `${host} has not reported the time. An operator's approval lasts for 24 hours.`;
  const when = Date.parse(expiresAt) > Date.parse(now) ? `In ${span(now, expiresAt)}` : 'Now';
  if (kind === 'invitation') return `${when}, with the invitation.`;
  return origin.host === self ? `${when}.` : `${when}, according to ${host}.`;
}

const EFFECTS = {
  unusable: ['bad', 'will be unusable, with too few holders even to reshare'],
  unavailable: ['bad', 'will be unusable until more of the other holders are available'],
  'no spare': ['warn', 'will lose a holder and have no spare'],
  spare: ['good', 'will lose a holder but still have a spare'],
  regained: ['warn', 'will regain this former member as a holder'],
} as const;

const NO_EFFECT = {
  admit: 'No existing key changes. The host can become a holder of new or reshared keys.',
  remove: 'The host is not a current holder of any key.',
  promote: 'No key changes.',
  demote: 'No key changes. The host keeps its shares.',
  harden: 'No key changes. Hosts can join and be removed again, with two approvals.',
} as const;

export function keyLines({
  change,
  keys,
  isReplacement,
}: MemberChange): readonly { readonly text: string; readonly tone?: Tone }[] {
  const lines = keys.map(({ effect, count, names }) => {
    const [tone, outcome] = EFFECTS[effect];
    const all = count > names.length ? [...names, `${count - names.length} more`] : names;
    return { tone, text: `${counted(count, 'key')} ${outcome}: ${joinNames(all)}.` };
  });
  if (isReplacement) {
    const text =
      "The replacement then reshares the old host's keys to the new host, if they have enough holders.";
    return [...lines, { text }];
  }
  if (lines.length === 0) return [{ text: NO_EFFECT[change] }];
  if (change === 'admit') return lines;
  return [
    ...lines,
    {
      text: "The host's shares stay valid until the keys are reshared. If you still trust the host, reshare them first.",
    },
  ];
}

function instruction({ via, hosts }: NonNullable<MemberChange['cancel']>, view: Viewpoint): string {
  const where = hosts
    .map((peer) => hostText(peer, view))
    .sort(byName.compare)
    .join(' or ');
  return {
    shell: `run this on ${where}:`,
    token: `run this with your token for ${where}:`,
    login: 'run this on the machine where you are logged in:',
    owner: `ask the owner of ${where} to run this on that host:`,
  }[via];
}

export function approvalAdvice(pending: MemberChange, view: Viewpoint): readonly Advice[] {
  const { change, origin, approve, recover, isMisled } = pending;
  if (isMisled) {
    const text =
      'This host cannot approve, because the new host was first invited before a roster recovery, or has other users or an outdated or forged roster. ' +
      'Compare `bzzz user ls` on the members. Then join that host again, with an empty data directory and an invitation from another member.';
    return [{ text }];
  }
  const lost = `If the affected host is lost or compromised, the owner of ${hostText(view.self, view)} must first run:`;
  const recovery = recover === undefined ? [] : [{ text: lost, command: recover }];
  if (approve === undefined)
    return [
      { text: 'No other host can approve, because a host cannot replace itself.' },
      ...recovery,
    ];
  const hasApproved = origin.host === view.self && !approve.hosts.includes(view.self);
  const obstacle = hasApproved
    ? 'This host has already approved.'
    : 'You cannot approve from here.';
  const sentences = [
    ...(approve.via === 'owner' ? [obstacle] : []),
    ...(change === 'harden' ? ['Hardening cannot be undone.'] : []),
    `${capitalized(approve.condition)}, ${instruction(approve, view)}`,
  ];
  return [{ text: sentences.join(' '), command: approve.command }, ...recovery];
}

export function cancellationAdvice({ cancel, origin }: MemberChange, view: Viewpoint): Advice {
  if (cancel === undefined) return { text: 'An automatic request cannot be withdrawn.' };
  const aim = origin.kind === 'invitation' ? 'revoke the invitation' : 'withdraw the request';
  return { text: `To ${aim}, ${instruction(cancel, view)}`, command: cancel.command };
}
