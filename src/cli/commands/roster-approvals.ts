/**
 * The commands `roster approve`, `roster deny`, `invite approve` and `harden`.
 * @module
 */
import { counted, truncatedList } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import type { UnverifiedKey } from '../../mpc/api/responses.ts';
import { UNVERIFIED_REMEDY } from '../../mpc/key-origin.ts';
import type { ApprovedInvitation, DataLoss, PendingChangeView } from '../../schemas/schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import { requireName } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { idWithName, membersToShow } from '../terminal/host-names.ts';
import { fields, table, visible } from '../terminal/text.ts';
import { refuseLogin } from './replace.ts';

type Kind = Exclude<PendingChangeView['change'], 'harden'>;

export const pendingLine = ({ text, remedy }: PendingChangeView): string => `${text}: ${remedy}`;

const MAX_KEY_NAMES = 20;

const hostRequests = () => import('./host-requests.ts');

/**
 * Removes, promotes or demotes a host as a logged-in administrator.
 * @throws APPROVAL_REQUIRED.
 */
export async function changeAsAdministrator(
  context: Context,
  change: Kind,
  peer: string,
  force?: boolean,
): Promise<{ readonly epoch: number; readonly loss?: DataLoss }> {
  const { epoch, loss } = await (await hostRequests()).approveOnAll(context, change, peer, {
    force,
  });
  if (epoch !== undefined) return { epoch, ...(loss && { loss }) };
  throw new BzzzError('APPROVAL_REQUIRED', 'two hosts have not confirmed the change yet', {
    why: 'the hosts that responded keep your approval for a day',
    hint: 'start the other hosts and repeat the command without --endpoint, or check `bzzz roster`',
  });
}

export async function approve(context: Context, peer: string, role?: string): Promise<void> {
  const limits = role === undefined ? {} : { role };
  const client = await context.client({ waitForStart: true });
  const result = client.login
    ? await (await hostRequests()).approveOnAll(context, 'admit', peer, limits)
    : await client.invoke('POST /v1/roster/approve', {
        body: { change: 'admit', peer, ...limits },
      });
  const { epoch, pending, applicant } = result;
  // The name reveals a mistake, such as the peer ID of a host that was a member already.
  const host = idWithName(await membersToShow(context, client), peer);
  context.result(result, () =>
    fields([
      ['approved', host],
      ...(applicant
        ? [['only as', `${applicant.name ?? 'a new host'} (${applicant.role})`] as const]
        : []),
      ...(epoch === undefined ? [] : [['admitted at epoch', epoch] as const]),
    ]),
  );
  const { warnOfSpareInvitations } = await import('./earlier-invitations.ts');
  const { warnOfUnusedApprovals } = await import('./unused-approvals.ts');
  await Promise.all([
    warnOfSpareInvitations(context, client, epoch === undefined ? 1 : 0),
    warnOfUnusedApprovals(context, client, [peer]),
  ]);
  if (epoch !== undefined) {
    context.inform(
      'next: if the recovery list lacks this host, copy your own list with its line to every host, and run `sudo bzzz recovery add hosts.txt` there',
    );
    if (!client.login)
      context.inform('      for a first login, run `bzzz access link` here and on the new host');
  } else if (pending || applicant)
    context.warn([
      `the host has not been admitted yet; the inviting host cannot be the second to approve it, so check \`bzzz roster\` on another host; if the join has failed, run \`bzzz roster deny ${visible(peer)}\` before you invite it again`,
    ]);
  else
    context.warn([
      `no host with this peer ID has asked to join; the approval is valid for a day, so if the ID is wrong, run \`bzzz roster deny ${visible(peer)}\``,
    ]);
}

export const approvedInvitationLine = ({
  id,
  role,
  hostsLeft,
  expiresAt,
}: ApprovedInvitation): string =>
  `this host approves ${counted(hostsLeft, `more ${role} host`)} with invitation ${id}, until ${expiresAt}`;

/** @param limits the role, the number of hosts and the lifetime, as `invite` sends them. */
export async function approveInvitation(
  context: Context,
  id: string,
  inviter: string,
  limits: object,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const request = (host: ControlClient, from: string) =>
    host.invoke('POST /v1/invitations/{id}/approve', { path: { id }, body: { from, ...limits } });
  const approval = client.login
    ? await (await hostRequests()).approveInvitationOnAll(context, client, inviter, request)
    : await request(client, inviter);
  context.result(approval, ({ role, hostsLeft, expiresAt }) =>
    fields([
      ['approved', id],
      ['role', role],
      ['hosts left', hostsLeft],
      ['expires', expiresAt],
    ]),
  );
  context.inform(`to withdraw the approval, run: bzzz invite revoke ${visible(id.slice(0, 16))}`);
}

/** @param peer undefined withdraws the approval of hardening. */
export async function deny(context: Context, peer: string | undefined): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const body = peer === undefined ? {} : { peer };
  const { withdrawn } = client.login
    ? await (await hostRequests()).withdrawOnAll(context, body)
    : await client.invoke('POST /v1/roster/deny', { body });
  context.result({ withdrawn }, () => fields([['withdrawn', withdrawn.join(', ') || 'nothing']]));
  if (withdrawn.length > 0)
    context.inform(
      'other hosts may list the change for another minute; a compromised host that has already received the approval can use it until the members next change',
    );
  else
    context.warn([
      'there was no approval to withdraw, and this command does not block a change that another host wants; run it on that host, or stop an invited host with `bzzz invite revoke ID` on the inviting host',
    ]);
}

const EFFECTS = `Once the cluster is hardened:
- Two hosts, or one administrator, must approve every host that joins or is removed.
- Open invitations become invalid.
This cannot be undone. Continue only if you recognize every peer ID above.
`;

/** Groups the keys by their former holders, which are few even if the keys are thousands. */
function unverifiedWarnings(keys: readonly UnverifiedKey[]): readonly string[] {
  const groups = Map.groupBy(keys, ({ holders }) => holders.toSorted().join(', '));
  return [
    ...[...groups].map(([holders, group]) => {
      const names = group.map(({ name }) => name);
      return `one compromised host could have forged ${counted(names.length, 'key')} with the former members ${holders}: ${truncatedList(names, MAX_KEY_NAMES)}`;
    }),
    `clients refuse such a key if it is an owned key; ${UNVERIFIED_REMEDY}; --json lists all keys with their IDs`,
  ];
}

export async function harden(
  context: Context,
  options: { readonly yes?: string; readonly cancel?: boolean },
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  refuseLogin(client, 'hardening the cluster');
  if (options.cancel) return deny(context, undefined);
  const { cluster: confirm, members, head } = await client.invoke('GET /v1/roster');
  let result = await client.invoke('POST /v1/roster/harden', { body: { confirm, dryRun: true } });
  const rows = members.map(({ peerId, name = '', role }) => [peerId, name, role]);
  const list = table(['PEER', 'NAME', 'ROLE'], rows, 1_000);
  // Hardening cannot be undone, so this comes before the confirmation.
  if (result.unverified) context.warn(unverifiedWarnings(result.unverified));
  if (result.state === 'done') {
    if (!context.json && !context.quiet)
      context.io.err.write(
        `${list}\nThe cluster is already hardened. Check that you recognize every peer ID above.\n`,
      );
  } else {
    const { yes } = options;
    if (yes === undefined || !(context.json || context.quiet))
      context.io.err.write(`${list}\n${EFFECTS}`);
    await requireName(context, yes, { text: '', subject: 'cluster', names: [confirm] });
    result = await client.invoke('POST /v1/roster/harden', { body: { confirm, head } });
  }
  // A guard needs users.
  const hasUsers = typeof (await client.invoke('GET /v1/access')).list === 'string';
  const keys = hasUsers ? await client.invoke('GET /v1/keys') : [];
  const unguarded = keys.flatMap(({ name, guard, status }) =>
    guard || status === 'retired' ? [] : name,
  );
  const { state, epoch, pending } = result;
  context.result({ ...result, unguarded }, () =>
    fields([epoch === undefined ? ['state', state] : ['hardened at epoch', epoch]]),
  );
  if (pending) context.warn([pendingLine(pending)]);
  if (unguarded.length > 0) {
    context.warn([
      `any one holder can still use these keys: ${visible(unguarded.join(', '))}; guard each with \`bzzz key rules NAME --guard\``,
    ]);
  }
}
