/**
 * The help of `bzzz notify test`: the events that a webhook receives.
 * @module
 */

export const EVENTS_HELP = `
By default, notify.format depends on the URL's domain:
  discord      discord.com and discordapp.com, unless the URL ends in /slack
  teams        logic.azure.com and api.powerplatform.com
  google-chat  chat.googleapis.com
  json         All other URLs

A json or teams body has the fields event, text, id, time, cluster, sender and count.
Simultaneous events share a notification. The field count is their number, and one of these
fields lists the first 20:
  requests  sessionId, kind, key, requester, requestedBy, approvers, needs, deadline,
            and hosts for a replacement. For roster.pending: change, host, approvedBy
            and waitingFor.
  hosts     peerId and name
  users     name and expiresAt
  tokens    id, name and expiresAt
  warnings  id, severity, text, remedy and any command
  keys      name, keyId, threshold, spare, verified and any remedy
  refusals  key, rule, role and count, as in the metric bzzz_refused_requests_total
In text, names and notes are escaped so that they cannot mention a channel or become a link.
Programs should read the other fields.

Events without a delay:
  approval.pending      A request of the kind sign, decrypt, change or replacement waits.
  request.refused       Requests to sign or decrypt were refused by policy. Each host sends its
                        own, and then collects further ones for 10 minutes.
  token.expiring, token.expired, test
After 6 seconds:
  roster.pending        A change of the members waits for a second host's approval.
After notify.delay:
  host.down, host.back  A host is unreachable, or reachable again. The delay for host.back
                        doubles if the host fails again within an hour.
  key.cannot-sign       A key has too few usable shares online.
  key.bad-share         A share is damaged, missing or outdated.
  identity.copied, key.no-spare, user.expiring, user.expired, access.fork, recovery.mismatch
After 10 minutes:
  access.missing, access.suspended, access.no-listener, access.stale-key, snapshot.old,
  snapshot.failed, ca.certificate, ca.constraints, ca.restored, ca.list, ca.full, ca.listener,
  ca.overdue
After an hour:
  key.no-backup         A host holds shares, but has no recovery list (finding no-backup).
  key.old-shares        A host retains old shares.
  snapshot.missing      A cluster with recovery keys has no snapshot of its current keys.
  recovery.unprotected  A holder is not on the recovery list, or has not sealed its share.

Events without a description report the finding of the same name in \`bzzz help findings\`.

Every host that notices the condition sends identity.copied, key.no-backup, key.old-shares,
snapshot.failed, access.fork, access.no-listener, ca.restored, ca.listener and the recovery events.
A host that was removed from the cluster sends nothing. A restart or a new notify.url drops the
notifications that a host has not delivered yet. Failed deliveries appear in the log and the
metrics. The warning notify-failing lasts until a delivery or this command succeeds.

The findings below are sent as warning.raised once they have lasted for the delay, and as
warning.cleared once they have been absent for as long. If one returns within an hour of
clearing, the delay before its next warning.cleared doubles, up to an hour. A warning is not
repeated while it lasts, even if its text changes. One about a key's age limit or history is
sent again when it affects another key, and cleared when no key is left. A restarted daemon
reports its remaining warnings again, and sends no warning.cleared for those that the restart
ended, such as audit-lost. A host that takes over as the sender repeats the warnings that only
one host sends. Hosts check for warnings twice per notify.delay, but at most every 2 seconds
and at least every 30.
Sent by each affected host after notify.delay:
  open-files, disk, election-stopped, clock, roster-fork, terms-exhausted, policy-program,
  self-accused, key-overdue, audit-lost, audit-unwritable
Sent by each affected host after 10 minutes:
  file-missing, address-missing, slow-disk, snapshot-tokens, http-listener, user-listener,
  tls-reload, tls-expiry, local-backend, roster-recovery-refused, key-expiring, key-conflict,
  key-unconfirmed, key-duplicate, storage-full, storage-filling, quota-full,
  files-below-quorum, audit-full, audit-dropped, peer-violations, log-lost, record-store-full,
  no-leader, election-term, sole-endorser, key-holder-removed, key-refresh-due,
  key-reshare-undecided
Sent by one host after 10 minutes:
  files-unreadable, settings-differ, leader-program, key-history-full, key-unconverted`;
