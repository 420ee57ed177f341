/**
 * Web UI component that lists the decoded fields of a request awaiting approval.
 * @module
 */

import type { JSX } from 'preact';
import type { LocalReview } from '../client/local-approvals.ts';

/** Shows every row in full, so that an approver cannot miss a collapsed or scrolled-out field. */
export function Details({ rows }: { readonly rows: LocalReview['details'] }): JSX.Element {
  return (
    <dl class="fields">
      {rows.map(({ name, values }, i) => (
        <div key={i} class={name === 'warning' ? 'warn' : undefined}>
          <dt>{name}</dt>
          {values.map((value, j) => (
            <dd key={j}>{value}</dd>
          ))}
        </div>
      ))}
    </dl>
  );
}
