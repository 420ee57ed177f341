/**
 * The name of a caller in the web UI.
 * @module
 */
import type { JSX } from 'preact';
import type { CallerName } from '../base/caller-text.ts';
import { Text } from './text.tsx';

/** Emphasizes the name, but not the evidence for it. */
export const Caller = ({ of: { name, evidence } }: { readonly of: CallerName }): JSX.Element => (
  <>
    <span class="name">
      <Text of={name} />
    </span>
    {evidence && ` (${evidence})`}
  </>
);
