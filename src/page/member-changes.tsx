/**
 * The cards for the changes of the members that wait for a second host's approval.
 * @module
 */
import type { JSX } from 'preact';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { Badge, Card, Properties, Time } from './layout.tsx';
import {
  type Advice,
  approvalAdvice,
  cancellationAdvice,
  expiryText,
  keyLines,
  type MemberChange,
  requestedByText,
  titleText,
} from './member-change-text.ts';
import { Text, TextWithCode } from './text.tsx';

export function MemberChanges(): JSX.Element {
  const { memberChanges } = useCluster().overview;
  return (
    <>
      {memberChanges.map(({ details }) => (
        <ChangeCard key={`${details.change} ${details.host?.peerId}`} of={details} />
      ))}
    </>
  );
}

const Instruction = ({ text, command }: Advice): JSX.Element => (
  <div>
    <TextWithCode of={text} />
    {command && <Command text={command} />}
  </div>
);

function ChangeCard({ of: change }: { readonly of: MemberChange }): JSX.Element {
  const { overview, nameOf } = useCluster();
  const view = { self: overview.self, now: overview.at, nameOf };
  const { host, origin, isMisled } = change;
  const badge = isMisled ? (
    <Badge tone="bad" text="Cannot be approved" />
  ) : (
    <Badge tone="warn" text="Waiting for approval" />
  );
  return (
    <Card title={titleText(change, view)} action={badge} isUrgent>
      <div class="member-change">
        <Properties
          of={{
            [change.change === 'remove' ? 'Host to remove' : 'Peer ID']: host && (
              <code>{host.peerId}</code>
            ),
            Role: host?.role,
            'Requested by': requestedByText(change, view),
            'Effect on keys': keyLines(change).map(({ text, tone }) => (
              <div key={text} class={tone === 'bad' ? 'loss' : undefined}>
                <Text of={text} />
              </div>
            )),
            Expires: (
              <>
                <Text of={expiryText(change, view)} />{' '}
                {origin.expiresAt && (
                  <small>
                    <Time of={origin.expiresAt} />
                  </small>
                )}
              </>
            ),
            Approve: approvalAdvice(change, view).map((one) => (
              <Instruction key={one.text} {...one} />
            )),
            Cancel: (
              <>
                <Instruction {...cancellationAdvice(change, view)} />
                {change.cancel && <small>The request may stay listed for another minute.</small>}
              </>
            ),
          }}
        />
      </div>
    </Card>
  );
}
