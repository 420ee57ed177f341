/**
 * Checks for spare invitations. The issuer endorses any host that presents an
 * open invitation, so a new member that obtained two could admit a second machine on its own.
 * A failed check only warns, because scripts must keep working and one host must not block the others.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import { seriesOf } from '../../roster/tickets.ts';
import { allHosts, askEach } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { membersToShow, nameLookup } from '../terminal/host-names.ts';
import { readLine } from '../terminal/input.ts';
import { visible } from '../terminal/text.ts';

interface Issued {
  readonly issuer: ControlClient;
  readonly id: string;
  readonly usedBy?: string | undefined;
}

/** Bounds one host's report, which could otherwise bury those of the others. */
const MAX_PER_HOST = 32;

/** Returns the open and the used invitations that have not expired. */
async function unexpired(context: Context, client: ControlClient): Promise<readonly Issued[]> {
  const hosts = client.login ? await allHosts(context) : [client];
  const { responses, failures } = await askEach(hosts, async (issuer) => {
    const all = await issuer.invoke('GET /v1/invitations');
    if (client.login) (await import('./host-requests.ts')).checkInvitations(all);
    // The ID becomes part of a suggested command.
    const open = all.filter(({ id, state }) => state === 'open' && /^[0-9a-f]+$/.test(id));
    const used = all.filter(
      ({ usedBy, expiresAt }) => usedBy && Date.parse(expiresAt) > Date.now(),
    );
    const series = [...new Map(open.map((one) => [seriesOf(one.id), one])).values()];
    return [series, used]
      .flatMap((list) => list.slice(-MAX_PER_HOST))
      .map(({ id, usedBy }) => ({ issuer, id: id.slice(0, 16), usedBy }));
  });
  // The command itself reports why no host responds.
  if (responses.length > 0) {
    context.warnAlways(
      failures.map(
        ({ client, value }) =>
          `cannot check the invitations of ${client.name}: ${errorText(value)}`,
      ),
    );
  }
  return responses.flatMap(({ value }) => value);
}

const isOpen = ({ usedBy }: Issued): boolean => usedBy === undefined;

const riskText = ({ issuer, id }: Issued): string =>
  `invitation ${id}${issuer.login ? ` of ${issuer.name}` : ''} is still open, and anyone who saw it can still admit a host`;

const openWarning = (one: Issued): string =>
  `${riskText(one)}; unless another new host needs it, run \`bzzz invite revoke ${one.id}\``;

async function revoke(context: Context, { issuer, id }: Issued): Promise<void> {
  try {
    await issuer.invoke('DELETE /v1/invitations/{id}', { path: { id } });
    context.inform(`revoked invitation ${id}`);
  } catch (thrown) {
    if (!issuer.login || context.signal.aborted) throw thrown;
    context.warnAlways([
      `${issuer.name} did not revoke invitation ${id}: ${errorText(thrown)}; check \`bzzz invite ls\` before you pass on the new one`,
    ]);
  }
}

/** Names the hosts that have just joined, and offers to revoke the open invitations. */
export async function reviewInvitations(context: Context, client: ControlClient): Promise<void> {
  const { io } = context;
  const issued = await unexpired(context, client);
  if (!issued.every(isOpen) && !context.json && !context.quiet) {
    const members = await membersToShow(context, client);
    for (const peer of new Set(issued.flatMap(({ usedBy }) => usedBy ?? []))) {
      if (members.some(({ peerId, isRemoved }) => peerId === peer && isRemoved)) continue;
      io.err.write(
        `${nameLookup(members)(peer)} has already joined with an earlier invitation; do not give it another\n`,
      );
    }
  }
  const open = issued.filter(isOpen);
  if (open.length === 0) return;
  // A script that captures the invitation may have been started from a terminal.
  const isWatched = context.interactive && context.showsProgress && io.out.isTTY;
  // The prompt to overwrite --out closes stdin.
  if (isWatched && !('destroyed' in io.stdin && io.stdin.destroyed)) {
    for (const one of open) io.err.write(`The earlier ${visible(riskText(one))}.\n`);
    io.err.write(`Revoke ${open.length === 1 ? 'it' : 'them'} first? [Y/n] `);
    if (!/^no?$/i.test(await readLine(io.stdin))) {
      await Promise.all(open.map((one) => revoke(context, one)));
      (await import('./unused-approvals.ts')).remindOfApprovals(context);
      return;
    }
  }
  context.warnAlways(open.map(openWarning));
}

/** @param waiting the number of approved hosts that still need their invitations. */
export async function warnOfSpareInvitations(
  context: Context,
  client: ControlClient,
  waiting: number,
): Promise<void> {
  const open = (await unexpired(context, client)).filter(isOpen);
  if (open.length > waiting) context.warnAlways(open.map(openWarning));
}
