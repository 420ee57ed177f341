/**
 * Changes the access list with optimistic concurrency control: read, edit, sign, submit, and start
 * again if another administrator was faster.
 * @module
 */
import {
  type SignedList,
  signaturesNeeded,
  signersOf,
  whyNotSuccessor,
} from '../../access/list.ts';
import { maySignLists } from '../../access/list-rules.ts';
import { findUser } from '../../access/permissions.ts';
import { sshSigner } from '../../access/ssh-signature.ts';
import { compareText } from '../../base/bytes.ts';
import { joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import { withdrawsRights } from './differences.ts';
import { type AdminDeps, attempt, type ListHost, type Member, mainFailure } from './hosts.ts';
import { contested, forkWarnings, type Survey, survey } from './survey.ts';

const ATTEMPTS = 5;
/** A host that is starting or catching up refuses a list for a moment. */
const RETRY_MS = [250, 750, 2_000] as const;

export interface Proposal {
  readonly next: SignedList;
  readonly parents: readonly SignedList[];
  readonly warnings: readonly string[];
  /** Set if the command withdraws rights, even though an earlier run may already have done so. */
  readonly withdraws?: boolean;
}

/** Returns undefined if the list is already as wanted. It runs again after a conflict. */
export type Edit = (found: Survey, deps: AdminDeps) => Promise<Proposal | undefined>;

export interface ChangeDeps extends AdminDeps {
  /** Shows the proposal before it is signed. It throws to decline. */
  review(proposal: Proposal): Promise<void>;
  /** Signs a list's content with the administrator's SSH key. */
  sign(content: Uint8Array): Promise<Uint8Array>;
  /** Runs before a signed list leaves this client. If it throws, nothing is changed. */
  readonly onSigned?: (() => Promise<void>) | undefined;
  /** Like `onSigned`, but only for a list that has all its signatures. */
  readonly beforeSubmit?: (list: SignedList, removed: readonly string[]) => Promise<void>;
}

export interface Outcome {
  /** A `pending` list needs more signatures, and was not submitted. */
  readonly status: 'applied' | 'unchanged' | 'pending';
  readonly list: SignedList;
  readonly missingSignatures: number;
  /** Also true for `unchanged`, which may repeat a withdrawal that some hosts missed. */
  readonly withdraws: boolean;
  /** The users that `list` removes from its parents, also if it is `unchanged`. */
  readonly removed: readonly string[];
  /** False if no host accepted the login, as after administrators have removed themselves. */
  readonly wasLoggedIn: boolean;
  readonly confirmed: readonly Member[];
  readonly unconfirmed: readonly (Member & { readonly reason: string })[];
  readonly warnings: readonly string[];
}

/** @throws CONFLICT after a fork, unless the edit merges it; the errors of `edit`. */
export async function propose(deps: AdminDeps, found: Survey, edit: Edit): ReturnType<Edit> {
  const proposal = await edit(found, deps);
  if (found.isContested && (proposal?.parents.length ?? 0) < 2) throw contested(found);
  // Confirmations need no login, so administrators who removed themselves can still collect them.
  if (proposal !== undefined && found.heads.size === 0) throw mainFailure(found.failures);
  return proposal;
}

/**
 * Pass the outcome to {@link checkConfirmed}.
 * @throws the errors of `survey` and `propose`; UNAUTHORISED if the user cannot sign lists.
 */
export async function changeList(deps: ChangeDeps, edit: Edit): Promise<Outcome> {
  let found = await survey(deps);
  for (let i = 0; i < ATTEMPTS; i++) {
    const proposal = await propose(deps, found, edit);
    if (proposal !== undefined) await deps.review(proposal);
    const list = proposal === undefined ? found.base : await withSignature(deps, proposal);
    if (proposal !== undefined) await deps.onSigned?.();
    const parents = proposal?.parents ?? [];
    const common = {
      list,
      removed: removedBy(list, found),
      wasLoggedIn: found.heads.size > 0,
      missingSignatures: missingSignatures(parents, list, found),
      withdraws:
        !proposal ||
        proposal.withdraws ||
        parents.some((parent) => withdrawsRights(parent.list, list.list)),
      warnings: parents.length > 1 ? [] : forkWarnings(found),
    };
    if (common.missingSignatures > 0)
      return { ...common, status: 'pending', confirmed: [], unconfirmed: [] };
    if (proposal !== undefined) await deps.beforeSubmit?.(list, common.removed);
    const result = await submit(deps, found, list, parents);
    if ('base' in result) {
      found = result;
      continue;
    }
    if (proposal !== undefined && result.confirmed.length > 0) {
      const { graph } = found;
      const ancestors = graph.lists.filter((a) => parents.some((b) => graph.descends(b, a)));
      await deps.history.add([...ancestors, list]);
    }
    return { ...common, ...result, status: proposal === undefined ? 'unchanged' : 'applied' };
  }
  throw new BzzzError('CONFLICT', 'the access list keeps changing', {
    why: `other administrators changed it ${ATTEMPTS} times while this command ran`,
    hint: 'repeat the command',
  });
}

function removedBy({ list }: SignedList, { graph }: Survey): readonly string[] {
  const parents = graph.lists.filter(({ hash }) => list.parents.includes(hash));
  const names = new Set(parents.flatMap((parent) => parent.list.users.map(({ name }) => name)));
  return [...names].filter((name) => findUser(list, name) === undefined);
}

/** Adds this administrator's signature, and drops repeated and invalid ones. */
async function withSignature(deps: ChangeDeps, { next, parents }: Proposal): Promise<SignedList> {
  const counts = (signature: Uint8Array): boolean =>
    parents.some(({ list }) => signersOf(list, { ...next, signatures: [signature] }).length > 0);
  const own = await deps.sign(next.content);
  if (!counts(own)) {
    throw new BzzzError('UNAUTHORISED', 'you cannot sign changes to the access list', {
      why: 'only the SSH keys of administrators without an expiry count',
      hint: 'ask an administrator who has such a key; `bzzz user ls` lists them',
    });
  }
  const valid = [...next.signatures.filter(counts), own];
  const bySigner = new Map(valid.map((one) => [sshSigner('list@bzzz', next.content, one), one]));
  return { ...next, signatures: [...bySigner.values()] };
}

/**
 * A merge does not wait for a branch whose quorum needs people who are not administrators in the
 * result. A removed administrator could otherwise block it with a branch of their own.
 */
function missingSignatures(
  parents: readonly SignedList[],
  next: SignedList,
  { base }: Survey,
): number {
  const missing = ({ list }: SignedList): number =>
    Math.max(0, signaturesNeeded(list, next.list) - signersOf(list, next).length);
  const isRequired = ({ hash, list }: SignedList): boolean =>
    hash === base.hash ||
    list.quorum <=
      list.users.filter((one) => maySignLists(one) && findUser(next.list, one.name)?.admin).length;
  const required = parents.filter(isRequired);
  return Math.max(0, ...(required.length > 0 ? required : parents).map(missing));
}

/**
 * Submits a list in the order of the peer IDs, so that concurrent changes meet at the first host.
 * @returns a new survey if another change came first.
 */
async function submit(
  deps: AdminDeps,
  found: Survey,
  list: SignedList,
  parents: readonly SignedList[],
): Promise<Survey | Pick<Outcome, 'confirmed' | 'unconfirmed'>> {
  const hosts = deps.hosts.toSorted((a, b) => compareText(a.peerId, b.peerId));
  // A host must not be led onto a branch that it could not leave.
  const accepting = parents.filter((parent) => whyNotSuccessor(parent, list) === undefined);
  const confirmed = new Set<ListHost>();
  const failures = new Map<ListHost, BzzzError>();
  const send = async (host: ListHost): Promise<void> => {
    const result = await attempt(deps, async (signal) => {
      for (const missed of missedBy(host, found, accepting)) await host.submit(missed, signal);
      await host.submit(list, signal);
    });
    failures.delete(host);
    if (result instanceof BzzzError) failures.set(host, result);
    else confirmed.add(host);
  };

  for (const host of hosts.filter((one) => found.heads.has(one))) {
    await send(host);
    // One confirmation may be a lie, and so may the conflict. Only a signed rival list proves it.
    if (failures.get(host)?.code !== 'CONFLICT' || confirmed.size > 1) continue;
    const again = await survey(deps);
    const hasMoved = again.base.hash !== found.base.hash;
    if (hasMoved && !again.graph.descends(again.base, list)) return again;
  }
  await Promise.all(hosts.filter((host) => !found.heads.has(host)).map(send));
  for (const ms of RETRY_MS) {
    const late = [...failures].filter(([, { code }]) => code === 'BUSY' || code === 'CONFLICT');
    if (late.length === 0) break;
    await pause(deps.clock, ms);
    await Promise.all(late.map(([host]) => send(host)));
  }
  return {
    confirmed: [...confirmed].map(({ peerId, name }) => ({ peerId, name })),
    unconfirmed: [
      ...[...failures].map(([{ peerId, name }, { message }]) => ({
        peerId,
        name,
        reason: message,
      })),
      ...found.strangers.map(({ peerId, name, reportedBy }) => ({
        peerId,
        name,
        reason: `${reportedBy} reports this member, but your login has no address for it, as happens before \`bzzz access init\` has run there`,
      })),
    ],
  };
}

/** Returns the lists that a lagging host needs first. */
function missedBy(
  host: ListHost,
  { heads, graph, base }: Survey,
  parents: readonly SignedList[],
): readonly SignedList[] {
  const head = heads.get(host);
  if (head === undefined) return [];
  return graph.path(head, parents.find((parent) => graph.descends(parent, head)) ?? base);
}

/**
 * @returns a warning about hosts that missed a change that only grants rights.
 * @throws PEER_UNREACHABLE if no host confirmed, or if any host may still allow withdrawn rights.
 */
export function checkConfirmed(outcome: Outcome): readonly string[] {
  const { confirmed, unconfirmed, withdraws, list } = outcome;
  if (unconfirmed.length === 0) return [];
  const message = `${joinNames(unconfirmed.map(({ name }) => name))} did not confirm the change`;
  const why = unconfirmed.map(({ name, reason }) => `${name}: ${reason}`).join('; ');
  if (!withdraws && confirmed.length > 0) return [`${message} (${why})`];
  const others = joinNames(confirmed.map(({ name }) => name));
  throw new BzzzError(
    'PEER_UNREACHABLE',
    confirmed.length === 0 ? message : `${message}, which is in effect on ${others}`,
    {
      why,
      hint: 'repeat this command once every host is reachable; until then, those hosts may still use the old list',
      details: { hash: list.hash, confirmed, unconfirmed },
    },
  );
}
