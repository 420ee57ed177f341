/**
 * The decoded fields of a request that waits for approval.
 * @module
 */
import type { JSX } from 'preact';
import type { Routes } from '../client/types.ts';

/** Rows as the daemon sends them: complete, and with invisible characters escaped. */
export type DetailRows = Routes['GET /v1/sessions/{id}/review']['result']['details'];

/** Shows every row in full. Nothing is folded away or scrolls by itself. */
export function Details({ rows }: { readonly rows: DetailRows }): JSX.Element {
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
