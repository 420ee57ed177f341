/**
 * The kinds of state that a restore brings back inactive, because they may have been revoked after
 * the snapshot or backup. To add a kind to `bzzz resume`, add it to {@link resumablesOf}.
 * CONTRIBUTING.md explains how to save and restore its rows.
 * @module
 */

import { permissionText } from '../auth/scope.ts';
import { scopeLabel } from '../auth/scope-label.ts';
import { isoTime } from '../base/iso-time.ts';
import type { Node } from './node.ts';

export interface SuspendedItem {
  /** Never reused, so that the owner resumes exactly the item that was shown. */
  readonly id: string;
  readonly name: string;
  /** What the owner needs in order to decide, in one line. */
  readonly detail: string;
}

export interface Resumable {
  /** A singular noun. It prefixes the names of items and the audit action. */
  readonly kind: string;
  /** What may be out of date, and how to discard an item. Shown only while items are suspended. */
  readonly warnings: readonly string[];
  suspended(): readonly SuspendedItem[];
  /** Reactivates an item durably. Idempotent. */
  resume(id: string): Promise<void>;
}

const apiTokens = ({ tokens, deps }: Node): Resumable => ({
  kind: 'token',
  warnings: [
    'the list includes any tokens that were revoked or rotated after the snapshot or backup; run `bzzz token revoke NAME` on those first',
    ...(deps.access === undefined ? ['BZZZ_HTTP_LISTEN is off, so no client can use a token'] : []),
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

export const resumablesOf = (node: Node): readonly Resumable[] => [apiTokens(node)];
