/**
 * The kinds of state that a restore brings back inactive, because they may have been revoked after
 * the snapshot or backup. To add a kind to `bzzz resume`, add it to {@link resumablesOf}.
 * src/backup/snapshot/README.md explains how to save and restore its rows.
 * @module
 */

import { credentialText } from '../access/list-rules.ts';
import type { User } from '../access/types.ts';
import { permissionText } from '../auth/scope.ts';
import { scopeLabel } from '../auth/scope-label.ts';
import type { KeyId } from '../base/brands.ts';
import { counted } from '../base/counted.ts';
import { isoTime } from '../base/iso-time.ts';
import type { CaState } from '../ca/state/ca-state.ts';
import type { Node } from './node.ts';

export interface SuspendedItem {
  /** Never reused, so that the owner resumes exactly the item that was shown. */
  readonly id: string;
  readonly name: string;
  /** What the owner needs in order to decide, in one line. */
  readonly detail: string;
  /** One more line for each of its parts. */
  readonly parts?: readonly string[];
}

export interface Resumable {
  /** A singular noun. It prefixes the names of items and the audit action. */
  readonly kind: string;
  /** What may be out of date, and how to discard an item. Shown only while items are suspended. */
  readonly warnings: readonly string[];
  suspended(): readonly SuspendedItem[];
  /** Whether an item is active, for a kind whose suspension can end without the owner. */
  isActive?(id: string): boolean;
  /** Reactivates an item durably. Idempotent. */
  resume(id: string): Promise<void>;
}

const apiTokens = ({ tokens, deps }: Node): Resumable => ({
  kind: 'token',
  warnings: [
    'the list includes any tokens that were revoked or rotated after the snapshot or backup, or whose revocation was lost in a salvage; run `bzzz token revoke NAME` on those first',
    ...(deps.access === undefined
      ? ['the HTTP listener is off (BZZZ_HTTP_LISTEN), so no client can use a token']
      : []),
  ],
  suspended: () =>
    tokens
      .list()
      .filter(({ isSuspended }) => isSuspended)
      .map(({ id, name, may, expiresMs }) => ({
        id,
        name,
        detail: `${may.map(permissionText).map(scopeLabel).join(', ')}; expires ${isoTime(expiresMs)}`,
      })),
  resume: (id) => tokens.resume(id),
});

function userText({ name, admin, may, allow, credentials, expires }: User): string {
  const rights = [
    ...(admin ? ['administrator'] : []),
    ...may,
    ...allow.map((rule) => rule.join('=')),
  ];
  const expiry = expires === undefined ? '' : `; expires ${isoTime(expires)}`;
  return `${name}: ${rights.join(', ') || 'no permissions'}; ${credentials.map(credentialText).join(', ')}${expiry}`;
}

const accessList = ({ accessLists: lists }: Node): Resumable => ({
  kind: 'access',
  warnings: [
    'the access list may lack removals that followed the snapshot or backup; unless you have done so already, ask the administrators for the output of `bzzz access export --history`, and run `bzzz resume FILE...`',
  ],
  suspended() {
    const { current, suspension } = lists.replica;
    if (current === undefined || suspension?.cause !== 'restore') return [];
    const { serial, users, quorum } = current.list;
    const detail = `version ${serial}, ${counted(users.length, 'user')}, quorum ${quorum}`;
    return [{ id: current.hash, name: 'list', detail, parts: users.map(userText) }];
  },
  isActive: (hash) => lists.mode !== 'suspended' && lists.current?.hash === hash,
  resume: (hash) => lists.resume(hash),
});

function authorityItem({ key, lists, inventory, savedAtMs }: CaState): SuspendedItem {
  const { newest, entries } = lists.state;
  const list = newest ? `newest list from ${isoTime(newest.from)}` : 'no list';
  const saved = savedAtMs === undefined ? 'the snapshot or backup' : isoTime(savedAtMs);
  return {
    id: key.keyId,
    name: key.name,
    detail: `${list}, ${counted(entries.size, 'revocation')}`,
    parts: [
      `the inventory has ${counted(inventory.usage.rows, 'certificate')}; those issued after ${saved} may be missing, and can then be revoked only by file or serial number`,
    ],
  };
}

const managedCas = ({ authorities }: Node): Resumable => ({
  kind: 'ca',
  warnings: [
    'resuming a CA undoes any revocations that its newest list lacks; unless you have done so already, get the latest list from a server or from the machine that last ran `bzzz cert revoke`, and run `bzzz resume FILE...`',
  ],
  suspended: () =>
    authorities
      .list()
      .flatMap(({ state }) =>
        state.isWaiting && !state.key.isRetired ? authorityItem(state) : [],
      ),
  isActive: (id) =>
    authorities.list().some(({ state }) => state.key.keyId === id && !state.isWaiting),
  resume: async (id) => (await authorities.get(id as KeyId)).state.resume(),
});

export const resumablesOf = (node: Node): readonly Resumable[] => [
  accessList(node),
  apiTokens(node),
  managedCas(node),
];
