/**
 * States what was verified about a record, by whom, and what was not.
 * @module
 */
import type { JSX } from 'preact';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { Properties } from './layout.tsx';
import { isLocalLogin } from './token.ts';

/** Names the host on whose word the page shows a result. */
export function useSourceName(): string {
  const { overview, nameOf } = useCluster();
  // A login can fail over between two requests, so the overview does not tell which host answered.
  return isLocalLogin() ? 'one host' : nameOf(overview.self);
}

export function Verification(props: {
  readonly byHost: string;
  readonly byBrowser?: string | undefined;
  readonly unverified: string;
  /** A command with which a login has two hosts confirm the record. */
  readonly command: string | undefined;
}): JSX.Element {
  const host = useSourceName();
  return (
    <div class="verification">
      <Properties
        of={{
          [`Verified by ${host}`]: props.byHost,
          'Verified by this browser': props.byBrowser,
          'Not verified': props.unverified,
          'To ask a second host': isLocalLogin() && props.command && (
            <Command text={props.command} />
          ),
        }}
      />
    </div>
  );
}
