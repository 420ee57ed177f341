/**
 * The commands that only read the access list: `user ls`, `access export` and `access link`. With a
 * login they compare all hosts. A host's owner sees that host's own list.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatHistory } from '../../../access/history-file.ts';
import { formatLink, parseLink } from '../../../access/link.ts';
import { credentialText } from '../../../access/list-rules.ts';
import { isExpired } from '../../../access/permissions.ts';
import type { User } from '../../../access/types.ts';
import { joinNames } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { isoTime } from '../../../base/iso-time.ts';
import { MAX_NOTICE_MS } from '../../../base/token-text.ts';
import { rulesOf } from '../../../client/admin/differences.ts';
import { mainFailure } from '../../../client/admin/hosts.ts';
import { forkWarnings, listName, type Survey, survey } from '../../../client/admin/survey.ts';
import type { AccessResponse } from '../../../schemas/access-schemas.ts';
import type { Context } from '../../terminal/context.ts';
import { linkDigest } from '../../terminal/pasted-values.ts';
import { appendColumn, fields, table } from '../../terminal/text.ts';
import { connectAll, connectOne, listRequest, noList } from './connect.ts';
import { noSuchUser } from './edits.ts';
import { formatYaml, listDocument } from './list-yaml.ts';
import { linesText, linkOf } from './run-change.ts';

/** @param isOfflineAllowed whether the client's own history suffices if no host responds. */
async function read(
  context: Context,
  isOfflineAllowed = false,
): Promise<Survey & { readonly warnings: readonly string[] }> {
  const login = await context.login();
  const found = await survey(await (login ? connectAll(context, login) : connectOne(context)));
  const { heads, failures, isContested, base } = found;
  if (heads.size === 0 && !isOfflineAllowed) throw mainFailure(failures);
  const warnings = [
    ...[...failures].map(
      ([{ name }, { message }]) => `cannot read the list of ${name}: ${message}`,
    ),
    ...forkWarnings(found),
    ...(isContested || heads.size === 0
      ? [`using ${listName(base)}, the latest that this client has verified`]
      : []),
  ];
  context.warn(warnings);
  return { ...found, warnings };
}

export function statusOf(user: User, wallMs: number): 'active' | 'expiring' | 'expired' {
  if (isExpired(user, wallMs)) return 'expired';
  return isExpired(user, wallMs + MAX_NOTICE_MS) ? 'expiring' : 'active';
}

const viewOf = (user: User) => ({
  name: user.name,
  admin: user.admin,
  status: statusOf(user, Date.now()),
  expiresAt: user.expires === undefined ? null : isoTime(user.expires),
  credentials: user.credentials.map(credentialText),
  may: user.may,
  allow: rulesOf(user),
});

const detailsText = (user: ReturnType<typeof viewOf>): string =>
  fields([
    ['name', user.name],
    ['admin', user.admin ? 'yes' : 'no'],
    ['status', user.status],
    ['expires', user.expiresAt ?? 'never'],
    ...user.credentials.map((text) => ['credential', text] as const),
    ...user.may.map((text) => ['may', text] as const),
    ...user.allow.map((text) => ['allow', text] as const),
  ]);

export async function listUsers(context: Context, only: string | undefined): Promise<void> {
  const { base, warnings } = await read(context);
  const { serial, quorum } = base.list;
  const users = base.list.users.filter(({ name }) => name === (only ?? name)).map(viewOf);
  if (only !== undefined && users.length === 0) throw noSuchUser(only);
  const expiring = users
    .filter(({ status }) => status === 'expiring')
    .map(
      ({ name, expiresAt }) =>
        `user ${name} expires at ${expiresAt}; run \`bzzz user edit ${name} --ttl DURATION\``,
    );
  const rows = users.map((user) => [
    user.name,
    user.admin ? 'yes' : 'no',
    user.expiresAt?.replace(/:\d\d\.\d+Z$/, 'Z') ?? 'never',
    user.status,
    [...user.may, ...user.allow].join(', '),
  ]);
  const columns = table(
    ['NAME', 'ADMIN', 'EXPIRES', 'STATUS', 'PERMISSIONS'],
    rows,
    context.tableWidth,
  );
  const credentials = ['CREDENTIALS', ...users.map((user) => user.credentials.join(', '))];
  // Scripts read the permissions up to the end of the line, also with --full.
  const isPiped = context.io.out.isTTY !== true;
  const overview = isPiped ? columns : appendColumn(columns, credentials);
  context.result(
    { hash: base.hash, serial, quorum, users, warnings: [...warnings, ...expiring] },
    () => (only === undefined ? overview : users.map(detailsText).join('')),
    () => users.map(({ name }) => name),
  );
  if (isPiped && only === undefined && !context.json && !context.quiet)
    context.io.err.write(
      fields(users.map((user) => [`credentials of ${user.name}`, user.credentials.join(', ')])),
    );
  if (!context.quiet) context.warn(expiring);
}

/** A history is needed exactly when restored hosts refuse all logins, so it works offline. */
export async function exportList(
  context: Context,
  { history }: { readonly history?: boolean },
): Promise<void> {
  const { base, past, warnings } = await read(context, history);
  const text = history ? formatHistory(past) : formatYaml(base.list);
  const document = history
    ? { lists: past.map((one) => listRequest(one).list) }
    : { list: listDocument(base.list) };
  context.result(
    { ...document, warnings },
    () => text,
    () => text.trimEnd().split('\n'),
  );
}

export function omittedHosts({ members, hosts }: AccessResponse): readonly string[] {
  const omitted = members.filter(({ peerId }) => !hosts.some((host) => host.peerId === peerId));
  if (omitted.length === 0) return [];
  const names = joinNames(omitted.map(({ name }) => name));
  return [
    `the link omits ${names}; run \`bzzz access link\` again once each accepts logins or has been replaced`,
  ];
}

const LINK_WAIT = { ms: 15_000, pollMs: 250, reportPolls: 4 } as const;

const isMember = ({ members, host }: AccessResponse): boolean =>
  members.some(({ peerId }) => peerId === host);

const isComplete = (access: AccessResponse): boolean =>
  isMember(access) && access.list !== null && omittedHosts(access).length === 0;

/**
 * A new host learns of its admission, gets the access list and accepts logins a moment after
 * `roster approve` has returned. Wait for that, because the links of two hosts must agree. A member
 * that never announces an address causes only a warning, or it could prevent every login.
 * @throws NOT_A_MEMBER.
 */
async function accessWithAllHosts(context: Context): Promise<AccessResponse> {
  let { client, access } = await connectOne(context);
  const isSettled = async (polls: number): Promise<boolean> => {
    if (isComplete(access)) return true;
    const isListKnown = access.list !== null || access.members.some(({ hash }) => hash !== null);
    if (isMember(access) && !isListKnown) {
      // The cluster has no users, unless this host has yet to hear from the other members.
      if (access.members.length === 1) return true;
      if (
        polls >= LINK_WAIT.reportPolls &&
        (await client.invoke('GET /v1/peers')).some(({ ready }) => ready)
      )
        return true;
    }
    // Before the hardening, owners install the list one host at a time, so waiting would not help.
    const { hardened, removed } = await client.invoke('GET /v1/roster');
    return isMember(access) ? !hardened : removed.some(({ peerId }) => peerId === access.host);
  };
  const end = performance.now() + Math.min(LINK_WAIT.ms, context.timeoutMs ?? LINK_WAIT.ms);
  for (let polls = 0; performance.now() < end && !(await isSettled(polls)); polls++) {
    if (polls === 0) context.inform('waiting for all hosts to accept logins...');
    await sleep(LINK_WAIT.pollMs, undefined, { signal: context.signal });
    access = await client.invoke('GET /v1/access');
  }
  if (isMember(access)) return access;
  throw new BzzzError(
    'NOT_A_MEMBER',
    'this host is not a member of the cluster, so it has no link',
    {
      why: 'it has not been admitted yet, or it was removed',
      hint: 'run `bzzz status` for the next step',
    },
  );
}

export async function printLink(context: Context): Promise<void> {
  const login = await context.login();
  const print = (link: string, warnings: readonly string[]): void => {
    context.result(
      { link, warnings },
      () => linesText([link]),
      () => [link],
    );
    context.inform(`link digest: ${linkDigest(link)}`);
  };
  if (login !== undefined) {
    const { base, warnings } = await read(context);
    return print(formatLink(linkOf(login, base)), warnings);
  }
  const access = await accessWithAllHosts(context);
  if (access.list === null) throw noList();
  if (access.fork !== undefined) {
    throw new BzzzError('ROSTER_FORK', access.fork, {
      why: 'a link from a forked roster may name hosts that the owners never admitted',
      hint: 'in a new cluster, reinstall the founder and start again; otherwise run `bzzz status` for the repair',
    });
  }
  if (access.link === null) {
    throw new BzzzError('NOT_FOUND', 'no host has an address for logins', {
      why: access.warnings.join('; ') || 'no host has a network listener',
      hint: 'check BZZZ_HTTP_LISTEN on each host',
    });
  }
  const warnings = [...access.warnings, ...omittedHosts(access)];
  context.warn(warnings);
  print(access.link, warnings);
  const { hardened, hosts } = parseLink(access.link);
  context.inform(
    hardened && hosts.length > 1
      ? "next: on your own machine, run `bzzz login LINK LINK` with this link and another host's"
      : 'next: on your own machine, run `bzzz login LINK` with this link',
  );
}
