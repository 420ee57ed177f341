/**
 * The names of callers in the web UI.
 * @module
 */
import type { JSX } from 'preact';
import type { CallerName } from '../base/caller-text.ts';
import { HostLink } from './links.tsx';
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

/** The host that wrote a version, and the user or token that it names as its client. */
export const Writer = (props: {
  readonly by: string | undefined;
  readonly host: string;
}): JSX.Element => (
  <>
    {props.by && (
      <>
        <Text of={props.by} /> via{' '}
      </>
    )}
    <HostLink peerId={props.host} />
  </>
);
