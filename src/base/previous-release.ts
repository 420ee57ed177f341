/**
 * Everything that exists only for a rolling upgrade from the previous release, 0.7: for its peers,
 * its daemons and its clients. Each export says what that release does, and is used where the code
 * allows for it.
 *
 * When the next version starts, delete the exports. The compiler then finds the code that depends
 * on them (scripts/release/README.md).
 * @module
 */

/** Whether a peer is older than the previous release. Raise this limit instead of deleting it. */
export const isUnsupportedVersion = (version: string): boolean =>
  /^0\.[1-6]\.\d{1,4}$/.test(version);

/** Marks a field of a message that a host of 0.7 omits. */
export const omittedByPreviousRelease = <T>(schema: { exactOptional(): T }): T =>
  schema.exactOptional();

/** A host of 0.7 requires this field in an announcement, but does not read it. */
export const ANNOUNCED_CONFIG_HASH = { configHash: '' } as const;

/** Whether one voter of 0.7 can remove a host, as it can until the cluster is hardened. */
export const mayRemoveAlone = (view: { readonly hardenedAt?: number | undefined }): boolean =>
  view.hardenedAt === undefined;

/** Features that every peer has. A host of 0.7 uses them only with peers that announce the tag. */
export const BASELINE_TAGS = ['handover/1', 'paths/1', 'transfer/1'] as const;

/** The command of 0.7 reports a purge as incomplete unless the response has this empty list. */
export const PURGE_FIELDS = { old: [] } as const;

/** A client of 0.7 accepts a host's word on a key's origin only if `whoami` has this field. */
export const HARDENED_WHOAMI_FIELDS = { checksOrigin: true } as const;

/** A host of 0.7 rejects a receipt without this field. It means that there is no host backup. */
export const RECEIPT_WITHOUT_BACKUP = { backup: null } as const;

/** `bzzz key show` and the web UI of 0.7 fail without `redundancy.backups` in a key. */
export const BACKUP_STATES = ['current', 'none'] as const;
export const backupsOfKey = (isInSnapshot: boolean) =>
  ({ state: isInSnapshot ? 'current' : 'none', needed: [] }) as const;
