/**
 * The `notify test` command.
 * @module
 */
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';

async function test(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  context.result(
    await client.invoke('POST /v1/notifications/test'),
    ({ format, status }) =>
      `The receiver accepted a test notification (format ${format}, HTTP status ${status}).\n` +
      'Check that it is displayed: some services accept messages that they cannot show.\n',
    ({ id }) => [id],
  );
}

export function addNotify(program: Command, act: Act): void {
  program
    .command('notify')
    .description('Test notifications')
    .command('test')
    .description("Send a test notification to this host's webhook")
    .examples('bzzz notify test')
    .addHelpText(
      'after',
      `
A json or teams body has the fields event, text, id, time, cluster, sender and count.
Simultaneous events share a notification, and one of these fields lists the first 20:
  requests  sessionId, kind, key, requester, requestedBy, approvers, needs, deadline, any
            warning, and hosts for a replacement. For roster.pending: change, host, approvedBy
            and waitingFor.
  hosts     peerId and name
  users     name and expiresAt
  tokens    id, name and expiresAt
  warnings  id, severity, text, remedy and any command
  keys      name, keyId, threshold, spare, verified and any remedy
Names are escaped in text, so programs should read the other fields.

Events without a delay:
  approval.pending      A request of the kind sign, decrypt, change or replacement waits.
  token.expiring, token.expired, test
After 6 seconds:
  roster.pending        A change of the members waits for a second host's approval.
After notify.delay:
  host.down, host.back  A host is unreachable, or reachable again.
  key.cannot-sign       A key has too few usable shares online.
  key.bad-share         A share is damaged, missing or outdated.
  identity.copied, key.no-spare, user.expiring, user.expired, access.fork, recovery.mismatch
After 10 minutes:
  access.missing, access.suspended, access.no-listener, access.stale-key, snapshot.old,
  snapshot.failed, ca.certificate, ca.constraints, ca.restored, ca.list, ca.full, ca.listener,
  ca.overdue
After an hour:
  key.no-backup         The newest backups could not restore a key.
  key.old-shares        A host retains old shares.
  snapshot.missing      A cluster with recovery keys has no snapshot of its current keys.
  recovery.unprotected  A holder is not on the recovery list, or has not sealed its share.

Events without a description report the finding of the same name in \`bzzz help findings\`.
For warning.raised and warning.cleared, see docs/how-to/notifications.md#warnings.`,
    )
    .action(act((context) => test(context)));
}
