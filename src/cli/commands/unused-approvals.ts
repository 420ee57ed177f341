/**
 * Warns of approvals that no host has joined with. A new host that feigns a failed join, and then
 * prints another peer ID, could otherwise have both peers admitted.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import { isPeerId } from '../../roster/reference.ts';
import { allHosts, askEach } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';

/** A host stores no more approvals than this. */
const MAX_PER_HOST = 64;

/** @param expected the new hosts that the command itself approves. */
export async function warnOfUnusedApprovals(
  context: Context,
  client: ControlClient,
  expected: readonly string[],
): Promise<void> {
  const hosts = client.login ? await allHosts(context) : [client];
  const { responses, failures } = await askEach(hosts, async (host) => {
    const { approvedPeers = [] } = await host.invoke('GET /v1/roster');
    // The peer ID becomes part of a suggested command.
    return approvedPeers.slice(0, MAX_PER_HOST).filter(isPeerId);
  });
  const unused = [...new Set(responses.flatMap(({ value }) => value))];
  // A script's token may be allowed to approve, but not to read the roster.
  const unexpected = failures.filter(({ value }) => client.login || value.code !== 'UNAUTHORISED');
  context.warnAlways([
    ...unexpected.map(
      (one) => `cannot check the approvals of ${one.client.name}: ${errorText(one.value)}`,
    ),
    ...unused
      .filter((peer) => !expected.includes(peer))
      .map(
        (peer) =>
          `another new host is approved but has not joined; unless you still expect it, run \`bzzz roster deny ${peer}\`${client.login ? '' : ' on each host that approved it'}`,
      ),
  ]);
}

/** Follows a revocation. The inviter does not know which peers the other hosts have approved. */
export function remindOfApprovals(context: Context): void {
  if (!context.showsProgress) return;
  context.inform(
    'if you approved a host that did not join, run `bzzz roster deny PEER-ID` wherever you approved it, before you pass on another invitation',
  );
}
