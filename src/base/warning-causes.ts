/**
 * The cause of each warning ID, for `bzzz help findings`. The texts are apart from warning-ids.ts,
 * because every command loads that table.
 * @module
 */
import type { WarningId } from './warning-ids.ts';

export const WARNING_CAUSES: Readonly<Record<WarningId, string>> = {
  settings: "The configuration is invalid or unreadable, or the command's API token was refused.",
  'no-access': "You may not open the control socket, or diagnose your login's hosts.",
  'other-socket': 'No daemon is listening on the specified socket.',
  'host-data-missing':
    "The data directory's disk in `/etc/fstab` is not mounted, or the directory has a database but no identity or genesis.",
  'socket-removed':
    'The daemon is running, but its socket is gone, usually with its directory. See docs/how-to/troubleshooting.md.',
  'read-only': 'The data directory is on a read-only file system.',
  'disk-full': 'Less than 32 MiB or fewer than 8 inodes are free.',
  passphrase: 'The passphrase file is missing or incorrect.',
  permissions: 'Private files are accessible to other users, or inaccessible to bzzz.',
  'no-address-to-listen': 'No interface has the address in `BZZZ_LISTEN`.',
  'port-taken': 'Another program is using the port.',
  'start-failed': 'The daemon cannot start, or its last start failed.',
  'daemon-killed': 'The daemon crashed or was killed.',
  'daemon-down': 'The daemon is not running.',
  'daemon-silent':
    'The daemon is starting, overloaded or at a resource limit, or it failed to run its checks.',
  'daemon-old': 'The daemon was not restarted after an upgrade.',
  'no-cluster': 'This host is not a cluster member.',
  'open-files':
    "The daemon is out of file descriptors. Run `doctor` as root or as the daemon's user, so that it can list the daemon's open files. See docs/how-to/troubleshooting.md.",
  disk: 'Disk writes fail or hang. An idle host writes only every 30 seconds, so it notices a stall later. After 7 to 8 seconds of a stall, or 30 if the others lack a healthy majority, it also refuses local requests that need the disk.',
  'election-stopped':
    'This host stopped taking part in elections. After a failed write, it resumes once the disk is writable. After any other error, restart the daemon.',
  'identity-copied':
    "A second machine is using a host's identity, after a trial restore or from a cloned disk. The finding clears two minutes after you shut the copy down. A rolled-back disk can cause it for two minutes too, but not in `bzzz status`. See docs/how-to/back-up.md.",
  'old-release': 'A host is refused, because its release is too old. See docs/how-to/upgrade.md.',
  removed: 'This host was removed from the cluster.',
  invitation: "The invitation is expired, used or revoked. Expiry depends on the voter's clock.",
  clock: "This host's clock differs from most hosts' by over 30 seconds.",
  'roster-fork':
    'Another member has a different, valid roster entry for one epoch. See docs/security/membership.md.',
  'terms-exhausted':
    "This host's election term is above the ceiling, so the roster needs a rollback. See docs/security/membership.md.",
  'no-network': 'No active network interface has an IP address.',
  'bootstrap-name': "A bootstrap host's name cannot be resolved.",
  'other-network': 'There is no route to the other hosts.',
  'bootstrap-silent': 'No bootstrap host responds.',
  'mdns-port': 'Another program has exclusive use of 5353/udp.',
  'no-multicast': 'No interface supports multicast, which mDNS requires.',
  'small-packets': 'Large packets to another host are dropped.',
  'cut-off':
    'No other host responds. In a cluster with other persistent hosts, a host is not ready ' +
    'after 45 seconds without a connection to any host, or with connections to fewer than half ' +
    'of the other online persistent hosts.',
  'no-majority': 'Too few voters are online for a quorum. See docs/how-to/recover.md.',
  'not-admitted':
    'This host is waiting to join. The finding names its inviter, the addresses that it tries, and the last error.',
  'cluster-mismatch':
    'This host refuses to join, because the cluster differs from `--admin` or `--recovery`. See docs/security/membership.md.',
  'awaiting-approval':
    "This host's join request needs a second host's approval. `doctor` reports it as `not-admitted`.",
  'closed-port': 'No other host can connect to this host.',
  'member-away': 'Another host is unreachable.',
  detour:
    'Another host is reachable only through a relay. Ignore it if a firewall separates them by design.',
  'one-way': 'Two hosts can connect in only one direction.',
  'recovery-list-lost': 'A salvage lost the recovery list, so the keys are disabled on this host.',
  'key-cannot-sign':
    "Fewer than a threshold of a key's holders are online, ready and have their share. See docs/how-to/troubleshooting.md.",
  'policy-program':
    'This host refuses to sign or decrypt, because its policy program is missing, damaged, not executable or writable by other users. See docs/how-to/policy-program.md.',
  'key-needs-program':
    'A key requires a policy program, and fewer than a threshold of its holders have one. Only `doctor` checks this. See docs/how-to/policy-program.md.',
  'self-accused':
    'This host violated the protocol in a session, and is not ready until it restarts.',
  'key-overdue':
    'This host refuses to sign with a key whose shares are older than `sessions.key_max_age`.',
  'steps-remain':
    'A restore or host replacement is unfinished, and `bzzz status` lists the steps. This replaces the findings about the lost hosts, their keys and the backups. See docs/how-to/restore.md and docs/how-to/replace-a-host.md.',
  'key-share': "A holder's share is damaged, missing or outdated.",
  'key-no-spare': 'A key will be unusable if one more holder fails.',
  'key-retained':
    'This host cannot erase old shares, because a holder has not confirmed its new share.',
  restored: 'A voter was restored from a backup or disk snapshot. See docs/how-to/restore.md.',
  'access-fork':
    'Hosts have conflicting access lists, so a removal may not apply everywhere. A host is checked after 15 seconds online.',
  'access-missing':
    'A host has no access list although another does, for example because its invitation predates the list.',
  'access-suspended':
    'A restored or new host refuses users until its list is confirmed. See docs/how-to/restore.md.',
  'file-missing':
    'A key, certificate, configuration file or socket was removed while the daemon was running. Ignore it if you remove the passphrase file after each start. See docs/how-to/troubleshooting.md.',
  'address-missing': 'An address in `BZZZ_LISTEN` is no longer assigned to this host.',
  'slow-disk': 'Disk writes take 3 seconds or more.',
  'clock-elsewhere': "Another host's clock is wrong.",
  'equal-names': 'Several hosts have the same name.',
  versions: 'Hosts run different releases.',
  voters: 'The cluster has one, two or four voters.',
  'key-needs-all':
    "A key's threshold equals its number of holders. Ignore it if the cluster is small, or " +
    'every holder must consent.',
  'no-backup':
    'This host has shares but no recovery list, so no snapshot can restore them. See docs/how-to/back-up.md. Ignore it if the keys are replaceable, or you back them up in a way that bzzz cannot see.',
  'recovery-mismatch':
    'A holder seals its share to another recovery key than this host lists. If you did not change the list, treat the holder as compromised.',
  'key-unprotected':
    "A holder or another persistent member is not on this host's recovery list, or a holder does not seal its share.",
  'snapshot-failed':
    "This host's last automatic snapshot failed or was incomplete, or its disk is not mounted. " +
    'The host retries within an hour. It notices an unmounted disk within a minute, or within an ' +
    'hour with an automounter or in a container. See docs/how-to/back-up.md.',
  'no-snapshot':
    'The host has a recovery list, but no snapshot has the current keys. A host that is about to save one automatically does not report this.',
  'snapshot-old': 'The newest snapshot is over two days old.',
  'snapshot-tokens': "Snapshots omit some of this host's API tokens, because there are too many.",
  'files-unreadable':
    'The latest version of a file is encrypted only for former members. Ignore it if the files ' +
    'are no longer needed. See docs/how-to/encrypt-files.md.',
  'ca-certificate': 'A managed X.509 CA has no certificate, or its chain expires within 90 days.',
  'ca-constraints':
    "The name constraints in a CA's chain have an invalid DNS name, so Firefox and rustls reject its certificates. Renew the root to correct it, or ignore this if no client uses either. See docs/how-to/upgrade.md.",
  'ca-restored':
    'This holder signs no revocation list until it resumes. It was restored, has an older disk or a corrupt list, got its first list from such a host, or has become a holder and not reached the others since. See docs/how-to/restore.md.',
  'ca-list': "A CA's revocation list is over two days old, or its first list could not be signed.",
  'ca-full':
    "A CA's inventory, revocation list, or a requester's quota of either is 80% full (50% for an adopted CA's list). A holder also warns for a day after it slows down an ACME client. See docs/reference/acme.md.",
  'ca-listener': "This host cannot serve a CA's URL.",
  'ca-overdue':
    'An X.509 certificate is in the last sixth of its lifetime, or expired in the last week. It ' +
    'is exempt if it is revoked, if later certificates cover all its names, if its ACME account ' +
    'has a later one with the same first name, or if it was issued manually for under two days. ' +
    'Ignore it if the certificates are no longer needed.',
  'http-listener': 'The daemon cannot listen on the address in `BZZZ_HTTP_LISTEN`.',
  'user-listener': 'This host has users or CA clients to serve, but no HTTP listener.',
  'tls-reload': 'The files in `BZZZ_HTTP_CERT` and `BZZZ_HTTP_KEY` could not be reloaded.',
  'tls-expiry': 'The certificate in `BZZZ_HTTP_CERT` expires soon or has expired.',
  'decryption-token': 'A decryption token that is in use expires within 14 days.',
  'settings-differ': 'A setting that should be the same everywhere differs between hosts.',
  'local-backend': 'A component uses its local backend although `NODE_ENV` is `production`.',
  'notify-failing': 'This host cannot deliver notifications. See docs/how-to/notifications.md.',
  'election-term':
    'A voter reports an election term that is too high to adopt. See docs/security/membership.md.',
  'leader-program': 'A program of `bzzz leader run` has failed on the leader, or is missing there.',
  'roster-recovery-refused':
    'Other hosts ran `bzzz roster recover`, and this host has not applied that recovery. A host that was still waiting for admission must join again, with an empty data directory.',
  'roster-recovery-waiting': 'A roster recovery waits for the consent of other hosts.',
  'member-change': "A change of the members waits for a second host's approval.",
  'not-hardened':
    'The cluster was never hardened, or a roster rollback has undone the hardening. Its keys and files work, but its members cannot change.',
  'sole-endorser': 'After a roster recovery, one host can change the members alone.',
  'key-unconverted':
    'A key has `--policy approve` or `--named-tokens`, and refuses every request. See docs/how-to/team-approvals.md.',
  'key-holder-removed': 'A key has a holder that is no longer a member.',
  'key-refresh-due': 'The automatic refresh has missed a key.',
  'leader-refresh':
    'A key is due for a refresh, but `sessions.key_refresh` has another value on the leader.',
  'key-expiring': 'A key will soon reach `sessions.key_max_age` on this host.',
  'key-conflict': 'Holders have conflicting configurations of a key.',
  'key-unconfirmed': 'A restored key waits for confirmation from other holders.',
  'key-creation-stuck': 'A holder has not confirmed a new key, so its name cannot be used.',
  'key-reshare-undecided': 'A failed reshare can still take effect.',
  'key-history-full': 'A key has used 75% of the space for its changes.',
  'key-duplicate': 'Another key has the public key of an imported key.',
  'record-store-full':
    "This host's record store is 80% full. Ignore it if you do not need the oldest signing " +
    'results, or keep them elsewhere.',
  'storage-full':
    "This host's storage for versions or content, or one author's quota of it, is 80% full, or its disk is too full for replicas. See docs/reference/limits.md and docs/reference/data-directory.md.",
  'storage-filling':
    "This host's storage for versions or content, or one author's quota of it, will be full within 7 days if it keeps growing. The forecast needs 10 minutes of steady growth, or two runs of an hourly or daily job, since the daemon started.",
  'quota-full': 'This host has used 80% of its quota for large content on another host.',
  'files-lost':
    "The content of a file's latest version is lost. The finding names up to 10 files. Only " +
    '`doctor` checks this, for up to 5 seconds, and only while all members are online. Ignore ' +
    'it if the files are no longer needed.',
  'files-below-quorum': 'A large file has fewer replicas than a quorum.',
  'files-under-replicated': 'A large file has a quorum of its replicas, but not all.',
  'audit-full':
    'The audit log is 80% full. Ignore it if you do not need the oldest entries, or keep them ' +
    'elsewhere.',
  'audit-dropped':
    'The audit log was full and dropped its oldest entries. Ignore it if you do not need them, ' +
    'or keep them elsewhere.',
  'audit-lost': 'Disk errors have caused the loss of audit log entries since the daemon started.',
  'audit-unwritable': 'Audit log entries are waiting in memory because of disk errors.',
  'user-without-owner':
    "No claim of a workload names its owner, so other people's jobs can match it. See docs/how-to/single-sign-on.md.",
  'no-access-list': 'The cluster has no users. See docs/how-to/manage-people.md.',
  'single-admin': 'Only one administrator can sign changes. See docs/reference/access-list.md.',
  'key-unverified':
    'A key or CA was created with hosts that left before the cluster was hardened, so one compromised host may have forged it.',
  'key-unguarded':
    'A key or CA has no guard. In a cluster with users, a terminal shows it as a warning, and it has `"level": "warning"`, because one compromised host can use the key. The exit code stays the same. If you chose `--no-guard`, add the ID to `node.ignore_warnings`, which silences it for all keys.',
  'key-unlimited':
    'A stolen login or token could empty a wallet key, because no rule of the key or the user has a total, approvals or a list of recipients. A terminal shows it as a warning, but the exit code stays the same. See docs/reference/doctor-findings.md.',
  'no-policy-program':
    "Only some of a key's holders have a policy program. See docs/how-to/policy-program.md.",
  'no-recovery-keys':
    'A host has no recovery list, so snapshots lack its shares and its keys are not protected. See docs/how-to/back-up.md.',
  'key-needs-refresh':
    'A key is protected only after a refresh, because its shares predate the recovery list.',
  'snapshots-manual':
    'Fewer than two hosts save snapshots automatically. A sole host is enough. See docs/how-to/back-up.md.',
  'snapshots-on-site':
    'Snapshots need an off-site copy. bzzz cannot see one, so ignore the note once you have it.',
  'no-passphrase': "A host's shares have no passphrase. See docs/reference/data-directory.md.",
  'passphrase-on-disk':
    "A host's passphrase is in a file on any disk, or `bzzz key passphrase` stored it without a TPM. A systemd credential that you set up yourself is not checked. See docs/how-to/tpm.md.",
  'plain-identity':
    "A passphrase encrypts a host's shares, but not its identity or TLS key. See docs/reference/data-directory.md.",
  overloaded: 'This host is short of CPU time. See docs/how-to/troubleshooting.md.',
  'risky-rule': "A key's signing rule has a warning. See docs/reference/signing-policy.md.",
  'token-expiring': 'An API token of this host expires soon, and needs rotation.',
  'token-expired': 'An API token of this host has expired.',
  'user-expiring': 'A user expires within 14 days.',
  'user-expired': 'A user has expired.',
  'access-stale-key': 'A user has a permission for a retired or unknown key.',
  'access-no-listener': 'Another host has an access list, but has never reported an API address.',
  'addresses-omitted':
    'This host has more than 16 addresses, and announces only the best ones. See docs/how-to/configure-network.md.',
  'files-unchecked': 'The check for `files-lost` did not finish.',
  'fixed-timing': 'A host has a fixed election timing. See docs/reference/settings.md.',
  learner: 'A new or restored host is still copying the stored files.',
  'catching-up':
    'The host has started or reconnected, and is copying the versions that it missed. It still signs and votes.',
  'not-ready': 'The daemon is starting or stopping.',
  'approval-pending': "A request waits for this host's operator.",
  'no-leader': 'This host knows of no leader. Signing does not need one.',
  'peer-violations': 'Another host was disconnected for protocol violations in the last hour.',
  'disk-elsewhere':
    'Another host reports that its disk is full, failing or stalled. See docs/how-to/troubleshooting.md.',
  'slow-host':
    'Another host has taken three times as long as the others, and at least 150 ms longer, for five seconds. `bzzz peers` shows it as `slow`. After it recovers, it is used again within 5 seconds, or up to a minute if it was slow repeatedly. A host reports none while it sends no requests, if it has only one peer, or if all its peers are equally slow. See docs/how-to/troubleshooting.md.',
  'slow-handshake':
    'Another host accepts connections, but does not complete the handshake in time.',
  'high-latency': 'The round-trip time to another host is 250 ms or more.',
  'log-lost':
    'Log lines have been lost since the daemon started. If the log is full or stalled, the daemon drops lines and keeps working. The note stays until a restart.',
};
