/**
 * Chooses the list that `access init` installs. Every host's owner runs that command separately,
 * so equal input must give equal bytes.
 * @module
 */
import { isChange, isHistory, parseHistory } from '../../../access/history-file.ts';
import { createList, type SignedList } from '../../../access/list.ts';
import type { User } from '../../../access/types.ts';
import type { ClusterId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { revivals } from '../../../client/admin/differences.ts';
import type { AdminDeps } from '../../../client/admin/hosts.ts';
import { listName } from '../../../client/admin/survey.ts';
import { type Draft, resolveDraft } from './draft.ts';
import { checkRevivals } from './edits.ts';
import { checkCluster, parseListYaml } from './list-yaml.ts';

export interface Target {
  readonly deps: AdminDeps;
  readonly clusterId: ClusterId;
  /** The host's lists, oldest first. */
  readonly past: readonly SignedList[];
}

export interface Installation {
  readonly list: SignedList;
  readonly warnings: readonly string[];
}

/** The host's current list may differ between hosts, so it decides only which rules are new. */
async function rootOf(
  { deps, clusterId, past }: Target,
  serial: number,
  draft: Draft,
): Promise<Installation> {
  const { resolved, warnings } = await resolveDraft(
    deps,
    deps.hosts,
    undefined,
    draft,
    past.at(-1)?.list,
  );
  return { list: createList({ ...resolved, clusterId, serial, parents: [] }), warnings };
}

/** A repeated command keeps the changes that followed it. */
function ifRepeated({ past }: Target, { list }: Installation): Installation | undefined {
  const current = past.at(-1);
  if (current === undefined || !past.some(({ hash }) => hash === list.hash)) return undefined;
  const later = `this host had ${listName(list)} before, and keeps the changes that followed it`;
  return { list: current, warnings: current.hash === list.hash ? [] : [later] };
}

/** @throws ALREADY_INITIALISED if the host started from another list. */
export async function firstInstallation(target: Target, admin: User): Promise<Installation> {
  const first = await rootOf(target, 1, { quorum: 1, keys: [], users: [admin] });
  const chosen = target.past.length === 0 ? first : ifRepeated(target, first);
  if (chosen !== undefined) return chosen;
  throw new BzzzError('ALREADY_INITIALISED', 'this host already has a different access list', {
    why: 'a new first list would remove all of its users',
    hint: 'add users with `bzzz user add`, or replace the list with `bzzz access init --from FILE`',
  });
}

/**
 * A YAML file starts a new chain, to which no earlier signed change applies. A history file's last
 * list is installed unchanged, so that the host joins the chain of the others.
 * @param restore the users who may get back what was withdrawn from them.
 */
export async function fileInstallation(
  target: Target,
  text: string,
  file: string,
  restore: readonly string[] = [],
): Promise<Installation> {
  const { clusterId, past } = target;
  if (isChange(text)) {
    throw new BzzzError('BAD_REQUEST', `${file} is a change that needs more signatures`, {
      hint: 'ask an administrator to sign it with `bzzz access apply FILE`',
    });
  }
  let chosen: Installation;
  if (isHistory(text)) {
    const lists = parseHistory(text, clusterId, file);
    chosen = { list: lists.at(-1) ?? lists[0], warnings: [] };
  } else {
    const parsed = await parseListYaml(text, file);
    checkCluster(parsed, clusterId);
    chosen = await rootOf(target, parsed.serial + 1, parsed.draft);
  }
  const repeated = ifRepeated(target, chosen);
  const current = past.at(-1);
  if (repeated !== undefined || current === undefined) return repeated ?? chosen;
  const { list, warnings } = chosen;
  const since = past.filter((one) => one.list.serial >= list.list.serial - 1);
  const restored = checkRevivals(revivals(since, current.list, list.list), restore);
  return { list, warnings: [...warnings, ...restored] };
}
