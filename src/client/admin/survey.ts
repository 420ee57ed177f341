/**
 * Finds the current access list without trusting any one host. A list is authentic if a majority of
 * the hosts have it or a descendant, or if it descends from a list that this client has verified.
 * The client never goes back behind its own latest list.
 * @module
 */

import { FINISH_REPLACEMENT } from '../../access/advice.ts';
import type { SignedList } from '../../access/list.ts';
import { ACCESS_LIMITS, type ListHash } from '../../access/types.ts';
import { BzzzError } from '../../base/errors.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import { type AdminDeps, askAll, type ListHost, type Member, mainFailure } from './hosts.ts';
import { ListGraph } from './list-graph.ts';

/** Bounds the history that is read from one host. */
const HISTORY = { lists: 16_384, bytes: 128 * 1_048_576 } as const;

export interface Survey {
  /** The list to show and to edit. */
  readonly base: SignedList;
  /** Whether rival lists leave it open how `base` continues. Only a merge is possible then. */
  readonly isContested: boolean;
  /** The authentic lists that have no successor. There are several after a fork. */
  readonly branches: readonly SignedList[];
  /** The authentic lists before `base`, including chains that an owner replaced, and then `base`. */
  readonly past: readonly SignedList[];
  readonly graph: ListGraph;
  readonly heads: ReadonlyMap<ListHost, SignedList>;
  readonly failures: ReadonlyMap<ListHost, BzzzError>;
  /** The members for which this client has no address. */
  readonly strangers: readonly (Member & { readonly reportedBy: string })[];
}

/**
 * Asks every host, and adds the result to the client's history. If no host responds, the result is
 * the latest list in that history.
 * @throws NO_QUORUM, or a host's error, if no list can be verified.
 */
export async function survey(deps: AdminDeps): Promise<Survey> {
  const { hosts, history } = deps;
  const known = await history.read();
  const { answers, failures } = await askAll(deps, hosts, (host, signal) => host.state(signal));
  const heads = new Map([...answers].map(([host, { head }]) => [host, head]));
  const reported = [...heads.values()];
  const graph = new ListGraph(known, [...reported, ...(await fetchLists(deps, heads, known))]);

  const witnesses = hosts.filter(({ isWitness = true }) => isWitness);
  const votes = witnesses.flatMap((host) => heads.get(host) ?? []);
  const support = (list: SignedList): number =>
    votes.filter((head) => graph.descends(head, list)).length;
  const agreed = graph.lists.findLast((list) => 2 * support(list) > witnesses.length);
  const isUnanimous = agreed !== undefined && support(agreed) === witnesses.length;
  const anchor = anchorOf(graph, known, agreed, isUnanimous);
  if (anchor === undefined)
    throw heads.size === 0 ? mainFailure(failures) : undecided(heads, failures);

  const authentic = reported.filter(
    (head) =>
      graph.areRelated(head, anchor) &&
      head.list.serial - anchor.list.serial < ACCESS_LIMITS.serialLead,
  );
  const branches = graph.tips([anchor, ...authentic]);
  const [next = anchor, ...rivals] = branches.filter((one) => graph.descends(one, anchor));
  const isOutvoted = agreed !== undefined && !graph.descends(next, agreed);
  const isContested = rivals.length > 0 || isOutvoted;
  const base = isContested ? anchor : next;
  const lineage = graph.lineage(base);
  if (base.hash !== known.at(-1)?.hash) await history.add(lineage);

  const strangers = new Map<string, Survey['strangers'][number]>();
  for (const [host, { members }] of answers) {
    for (const member of members)
      strangers.set(member.peerId, { ...member, reportedBy: host.name });
  }
  for (const { peerId } of hosts) strangers.delete(peerId);
  for (const peerId of deps.observers ?? []) strangers.delete(peerId);
  const past = extendHistory(known, lineage);
  return {
    base,
    isContested,
    branches,
    past,
    graph,
    heads,
    failures,
    strangers: [...strangers.values()],
  };
}

/** Returns the latest list that is certainly part of the cluster's history. */
function anchorOf(
  graph: ListGraph,
  known: readonly SignedList[],
  agreed: SignedList | undefined,
  isUnanimous: boolean,
): SignedList | undefined {
  const latest = known.at(-1);
  if (latest === undefined || agreed === undefined) return latest ?? agreed;
  if (graph.descends(agreed, latest)) return agreed;
  // Owners start a new chain with `access init --from`. One host that missed this and one that lies
  // could present an earlier chain as new, but with neither a higher serial nor every host's vote.
  const isNewChain = !known.some((list) => graph.descends(agreed, list));
  return isNewChain && (agreed.list.serial > latest.list.serial || isUnanimous) ? agreed : latest;
}

/** A history that already has the lineage's last list is at least as new, and stays unchanged. */
export function extendHistory(
  known: readonly SignedList[],
  lineage: readonly SignedList[],
): readonly SignedList[] {
  if (known.some(({ hash }) => hash === lineage.at(-1)?.hash)) return known;
  const added = new Set(lineage.map(({ hash }) => hash));
  return [...known.filter(({ hash }) => !added.has(hash)), ...lineage];
}

/** How far one host's history has been read. */
interface Cursor {
  after: ListHash | undefined;
  /** False while reading from the client's latest list, which the host may lack. */
  isFromStart: boolean;
  count: number;
  bytes: number;
}

/**
 * Fetches the lists that lead to each unknown head. A failure only leaves that head unverified.
 *
 * A long history can take more than one timeout. Reading resumes while most hosts were interrupted
 * after making progress, so a minority cannot delay a command by sending lists slowly.
 */
async function fetchLists(
  deps: AdminDeps,
  heads: Survey['heads'],
  known: readonly SignedList[],
): Promise<readonly SignedList[]> {
  const lists = new Set<SignedList>();
  const after = known.at(-1)?.hash;
  const cursorOf = memoizeWeak(
    (_host: ListHost): Cursor => ({ after, isFromStart: after === undefined, count: 0, bytes: 0 }),
  );
  const advanced = new Set<ListHost>();
  const read = async (host: ListHost, signal: AbortSignal): Promise<void> => {
    const cursor = cursorOf(host);
    for (;;) {
      const page = await host.history(cursor.after, signal);
      signal.throwIfAborted();
      for (const list of page) {
        cursor.bytes += list.signatures.reduce((sum, one) => sum + one.length, list.content.length);
        if (++cursor.count > HISTORY.lists || cursor.bytes > HISTORY.bytes) return;
        lists.add(list);
        advanced.add(host);
        if (list.hash === heads.get(host)?.hash) return;
      }
      cursor.after = page.at(-1)?.hash;
      if (cursor.after !== undefined) continue;
      if (cursor.isFromStart) return;
      cursor.isFromStart = true;
    }
  };
  let hosts = [...heads.keys()].filter(
    (host) => !known.some(({ hash }) => hash === heads.get(host)?.hash),
  );
  const witnesses = deps.hosts.filter(({ isWitness = true }) => isWitness);
  do {
    advanced.clear();
    const { failures } = await askAll(deps, hosts, read);
    hosts = hosts.filter((host) => failures.has(host) && advanced.has(host));
  } while (2 * hosts.filter((host) => witnesses.includes(host)).length > witnesses.length);
  return [...lists];
}

export const listName = ({ list, hash }: SignedList): string =>
  `list ${list.serial} (${hash.slice(0, 8)})`;

const headsText = (heads: Survey['heads']): readonly string[] =>
  [...heads].map(([{ name }, head]) => `${name} has ${listName(head)}`);

const undecided = (heads: Survey['heads'], failures: Survey['failures']): BzzzError =>
  new BzzzError('NO_QUORUM', 'no majority of the hosts reports the same access list', {
    why: [
      ...headsText(heads),
      ...[...failures].map(([{ name }, { message }]) => `${name}: ${message}`),
    ].join('; '),
    hint: 'start the other hosts, and check that `bzzz access init` had the same arguments on each',
  });

const MERGE_HINT =
  'save the output of `bzzz access export`, edit it, and run `bzzz access apply --merge FILE`';
const INSTALL_HINT = `${FINISH_REPLACEMENT}; otherwise, save the output of \`bzzz access export --history\`, and install it in the same way on each host that differs`;

export const contested = ({ heads, base, branches }: Survey): BzzzError =>
  new BzzzError('CONFLICT', 'the hosts have conflicting access lists', {
    why: [`this client has verified ${listName(base)}`, ...headsText(heads)].join('; '),
    hint: branches.length > 1 ? MERGE_HINT : INSTALL_HINT,
  });

/** Describes the hosts whose list conflicts with the base. A host that only lags is not listed. */
export const forkWarnings = ({ heads, base, branches, graph }: Survey): readonly string[] =>
  [...heads]
    .filter(([, head]) => !graph.descends(base, head))
    .map(([{ name }, head]) =>
      branches.some((branch) => graph.descends(branch, head))
        ? `${name} has the conflicting ${listName(head)}; ${MERGE_HINT}`
        : `${name} reports ${listName(head)}, which cannot be verified and was ignored; ${INSTALL_HINT}`,
    );
