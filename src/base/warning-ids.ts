/**
 * The table of all warning IDs, in the order in which `bzzz doctor` reports its findings. Scripts
 * and settings rely on the IDs, and warning-causes.ts explains each.
 * @module
 */

/**
 * `error`: the host cannot do its job. `warning`: it can, but an operator should act. `note`: the
 * condition may be intended or temporary, and does not affect the exit code of `doctor`.
 */
export const SEVERITIES = ['error', 'warning', 'note'] as const;
export type Severity = (typeof SEVERITIES)[number];

interface Traits {
  readonly severity: Severity;
  /** The warning means the same on every host, so one report is enough. */
  readonly clusterWide?: true;
  /** `node.ignore_warnings` accepts the ID, as it does that of every note. */
  readonly ignorable?: true;
  /**
   * Who sends it to the webhook as `warning.raised`: each affected host, or one for all. A compromised
   * host can be that one and stay silent, so use `each` for anything that concerns security. Omit it
   * if the warning has an event of its own, or is part of normal operation.
   */
  readonly notify?: 'each' | 'one';
  /** Replaces the colon before the remedy in a sentence. */
  readonly joiner?: '; ';
}

const TABLE = {
  // The daemon and its disk
  settings: { severity: 'error' },
  'no-access': { severity: 'error' },
  'other-socket': { severity: 'error' },
  'host-data-missing': { severity: 'error' },
  'socket-removed': { severity: 'error' },
  'read-only': { severity: 'error' },
  'disk-full': { severity: 'error' },
  passphrase: { severity: 'error' },
  permissions: { severity: 'error' },
  'no-address-to-listen': { severity: 'error' },
  'port-taken': { severity: 'error' },
  'start-failed': { severity: 'error' },
  'daemon-killed': { severity: 'error' },
  'daemon-down': { severity: 'error' },
  'daemon-silent': { severity: 'error' },
  'daemon-old': { severity: 'warning' },
  'no-cluster': { severity: 'warning' },
  'open-files': { severity: 'error', notify: 'each' },
  disk: { severity: 'error', notify: 'each' },
  'election-stopped': { severity: 'error', notify: 'each', joiner: '; ' },

  // Identity and membership
  'identity-copied': { severity: 'error' },
  'old-release': { severity: 'error', joiner: '; ' },
  removed: { severity: 'error', joiner: '; ' },
  invitation: { severity: 'error', joiner: '; ' },
  clock: { severity: 'error', notify: 'each', joiner: '; ' },
  'roster-fork': { severity: 'error', notify: 'each', joiner: '; ' },
  'terms-exhausted': { severity: 'error', notify: 'each', joiner: '; ' },

  // The network
  'no-network': { severity: 'error' },
  'bootstrap-name': { severity: 'error' },
  'other-network': { severity: 'error' },
  'bootstrap-silent': { severity: 'error' },
  'mdns-port': { severity: 'error' },
  'no-multicast': { severity: 'error' },
  'small-packets': { severity: 'error' },
  'cut-off': { severity: 'error' },
  'no-majority': { severity: 'error' },
  'not-admitted': { severity: 'error' },
  'cluster-mismatch': { severity: 'error', joiner: '; ' },
  'awaiting-approval': { severity: 'error' },
  'closed-port': { severity: 'warning' },
  'member-away': { severity: 'warning', clusterWide: true },
  detour: { severity: 'warning', ignorable: true, joiner: '; ' },
  'one-way': { severity: 'warning' },

  // Signing, users and the cluster
  'recovery-list-lost': { severity: 'error', joiner: '; ' },
  'key-cannot-sign': { severity: 'error', clusterWide: true },
  'policy-program': { severity: 'error', notify: 'each', joiner: '; ' },
  'key-needs-program': { severity: 'error', clusterWide: true },
  'self-accused': { severity: 'error', notify: 'each' },
  'key-overdue': { severity: 'error', notify: 'each', joiner: '; ' },
  'steps-remain': { severity: 'warning', clusterWide: true },
  'key-share': { severity: 'warning', clusterWide: true },
  'key-no-spare': { severity: 'warning', clusterWide: true },
  'key-retained': { severity: 'warning' },
  restored: { severity: 'warning' },
  'access-fork': { severity: 'error' },
  'access-missing': { severity: 'warning' },
  'access-suspended': { severity: 'warning' },
  'file-missing': { severity: 'warning', ignorable: true, notify: 'each' },
  'address-missing': { severity: 'warning', notify: 'each' },
  'slow-disk': { severity: 'warning', notify: 'each' },
  'clock-elsewhere': { severity: 'warning', clusterWide: true },
  'equal-names': { severity: 'warning', clusterWide: true },
  versions: { severity: 'warning' },
  voters: { severity: 'warning', clusterWide: true, ignorable: true, joiner: '; ' },

  // Backups
  'key-needs-all': { severity: 'warning', clusterWide: true, ignorable: true },
  'no-backup': { severity: 'warning', ignorable: true },
  'recovery-mismatch': { severity: 'warning', clusterWide: true },
  'key-unprotected': { severity: 'warning', clusterWide: true, ignorable: true },
  'snapshot-failed': { severity: 'warning' },
  'no-snapshot': { severity: 'warning', clusterWide: true, ignorable: true },
  'snapshot-old': { severity: 'warning', clusterWide: true, ignorable: true },
  'snapshot-tokens': { severity: 'warning', notify: 'each' },
  'files-unreadable': { severity: 'warning', clusterWide: true, ignorable: true, notify: 'one' },

  // Certificate authorities
  'ca-certificate': { severity: 'warning', clusterWide: true },
  'ca-constraints': { severity: 'warning', clusterWide: true, ignorable: true },
  'ca-restored': { severity: 'warning' },
  'ca-list': { severity: 'warning', clusterWide: true },
  'ca-full': { severity: 'warning', clusterWide: true },
  'ca-listener': { severity: 'warning' },
  'ca-overdue': { severity: 'warning', clusterWide: true, ignorable: true },

  // Listeners and settings
  'http-listener': { severity: 'warning', notify: 'each', joiner: '; ' },
  'user-listener': { severity: 'warning', notify: 'each', joiner: '; ' },
  'tls-reload': { severity: 'warning', notify: 'each', joiner: '; ' },
  'tls-expiry': { severity: 'warning', notify: 'each' },
  'decryption-token': { severity: 'warning', joiner: '; ' },
  'settings-differ': {
    severity: 'warning',
    clusterWide: true,
    ignorable: true,
    notify: 'one',
    joiner: '; ',
  },
  'local-backend': { severity: 'warning', ignorable: true, notify: 'each' },
  'notify-failing': { severity: 'warning' },

  // Elections and the roster
  'election-term': { severity: 'warning', clusterWide: true, notify: 'each', joiner: '; ' },
  'leader-program': { severity: 'warning', clusterWide: true, notify: 'one' },
  'roster-recovery-refused': { severity: 'warning', notify: 'each', joiner: '; ' },
  'roster-recovery-waiting': { severity: 'warning', clusterWide: true },
  'member-change': { severity: 'warning' },
  'not-hardened': { severity: 'warning', clusterWide: true, ignorable: true },
  'sole-endorser': { severity: 'warning', clusterWide: true, notify: 'each' },

  // The history of keys
  'key-unconverted': { severity: 'warning', clusterWide: true, notify: 'one' },
  'key-holder-removed': { severity: 'warning', clusterWide: true, notify: 'each', joiner: '; ' },
  'key-refresh-due': { severity: 'warning', clusterWide: true, notify: 'each', joiner: '; ' },
  'leader-refresh': { severity: 'warning' },
  'key-expiring': { severity: 'warning', notify: 'each', joiner: '; ' },
  'key-conflict': { severity: 'warning', notify: 'each', joiner: '; ' },
  'key-unconfirmed': { severity: 'warning', notify: 'each', joiner: '; ' },
  'key-creation-stuck': { severity: 'warning', joiner: '; ' },
  'key-reshare-undecided': { severity: 'warning', clusterWide: true, notify: 'each', joiner: '; ' },
  'key-history-full': { severity: 'warning', clusterWide: true, notify: 'one', joiner: '; ' },
  'key-duplicate': { severity: 'warning', notify: 'each', joiner: '; ' },

  // Storage and the audit log
  'record-store-full': { severity: 'warning', ignorable: true, notify: 'each' },
  'storage-full': { severity: 'warning', notify: 'each' },
  'storage-filling': { severity: 'warning', ignorable: true, notify: 'each' },
  'quota-full': { severity: 'warning', notify: 'each' },
  'files-lost': { severity: 'warning', clusterWide: true, ignorable: true },
  'files-below-quorum': { severity: 'warning', notify: 'each' },
  'files-under-replicated': { severity: 'warning' },
  'audit-full': { severity: 'warning', ignorable: true, notify: 'each' },
  'audit-dropped': { severity: 'warning', ignorable: true, notify: 'each' },
  'audit-lost': { severity: 'error', notify: 'each', joiner: '; ' },
  'audit-unwritable': { severity: 'error', notify: 'each', joiner: '; ' },

  // The production checklist
  'user-without-owner': { severity: 'note', clusterWide: true },
  'key-unverified': { severity: 'note', clusterWide: true },
  'no-access-list': { severity: 'note', clusterWide: true },
  'single-admin': { severity: 'note', clusterWide: true },
  'key-unguarded': { severity: 'note', clusterWide: true },
  'key-unlimited': { severity: 'note', clusterWide: true },
  'no-policy-program': { severity: 'note', clusterWide: true },
  'no-recovery-keys': { severity: 'note', clusterWide: true },
  'key-needs-refresh': { severity: 'note', clusterWide: true },
  'snapshots-manual': { severity: 'note', clusterWide: true },
  'snapshots-on-site': { severity: 'note', clusterWide: true },
  'no-passphrase': { severity: 'note', clusterWide: true },
  'passphrase-on-disk': { severity: 'note', clusterWide: true },
  'plain-identity': { severity: 'note', clusterWide: true },

  // Other notes
  overloaded: { severity: 'note' },
  'risky-rule': { severity: 'note', clusterWide: true },
  'token-expiring': { severity: 'note' },
  'token-expired': { severity: 'note' },
  'user-expiring': { severity: 'note', clusterWide: true },
  'user-expired': { severity: 'note', clusterWide: true },
  'access-stale-key': { severity: 'note', clusterWide: true },
  'access-no-listener': { severity: 'note', clusterWide: true },
  'addresses-omitted': { severity: 'note' },
  'files-unchecked': { severity: 'note' },
  'fixed-timing': { severity: 'note' },
  learner: { severity: 'note' },
  'catching-up': { severity: 'note' },
  'not-ready': { severity: 'note' },
  'approval-pending': { severity: 'note' },
  'no-leader': { severity: 'note', clusterWide: true, notify: 'each' },
  'peer-violations': { severity: 'note', notify: 'each', joiner: '; ' },
  'disk-elsewhere': { severity: 'note', clusterWide: true, joiner: '; ' },
  'slow-host': { severity: 'note', joiner: '; ' },
  'slow-handshake': { severity: 'note', joiner: '; ' },
  'high-latency': { severity: 'note', joiner: '; ' },
  'log-lost': { severity: 'note', notify: 'each', joiner: '; ' },
} as const satisfies Record<string, Traits>;

export type WarningId = keyof typeof TABLE;
type IdWith<T> = { [Id in WarningId]: (typeof TABLE)[Id] extends T ? Id : never }[WarningId];
export type NoteId = IdWith<{ severity: 'note' }>;
export type IgnorableId = NoteId | IdWith<{ ignorable: true }>;

export const WARNINGS: Readonly<Record<WarningId, Traits>> = TABLE;
export const WARNING_IDS = Object.keys(TABLE) as readonly WarningId[];
export const isNote = (id: WarningId): id is NoteId => WARNINGS[id].severity === 'note';
export const NOTE_IDS = WARNING_IDS.filter(isNote);

/** Looks up an ID from another process, which may run another release. */
export const traitsOf = (id: string): Traits | undefined =>
  Object.hasOwn(WARNINGS, id) ? WARNINGS[id as WarningId] : undefined;

/** An operator who accepts having no backups also accepts these. */
const IMPLIED_BY_NO_BACKUP: readonly WarningId[] = ['no-snapshot', 'snapshot-old'];

/** @param ignored the setting `node.ignore_warnings`. */
export const isIgnored = (id: WarningId, ignored: readonly string[]): boolean =>
  ignored.includes(id) || (IMPLIED_BY_NO_BACKUP.includes(id) && ignored.includes('no-backup'));
