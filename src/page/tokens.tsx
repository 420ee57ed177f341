/**
 * The read-only list of this host's API tokens in the web UI. Only the daemon's owner may list them.
 * @module
 */

import type { JSX } from 'preact';
import { scopeLabel } from '../auth/scope-label.ts';
import { counted } from '../base/counted.ts';
import { useCluster } from './cluster.tsx';
import { ago, tokenLabel } from './labels.ts';
import { Badge, Card, Time, Title } from './layout.tsx';
import { Loaded } from './loaded.tsx';
import { Text } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';
import { useQuery } from './use-query.tsx';

export function TokensView(): JSX.Element {
  const { overview, nameOf, may } = useCluster();
  const host = nameOf(overview.self);
  return (
    <>
      <Title text="API tokens">
        <p class="soft">
          Tokens issued by {host}. To manage them, use <code>bzzz token</code> on that host.
        </p>
      </Title>
      {may('tokens') ? (
        <Tokens />
      ) : (
        <p class="notice" role="alert">
          Only the user that runs the daemon can list its tokens. Run <code>sudo bzzz ui</code> on{' '}
          {host}.
        </p>
      )}
    </>
  );
}

function Tokens(): JSX.Element {
  const { connector, overview } = useCluster();
  const { at } = overview;
  const tokens = useQuery('tokens', () =>
    connector.call('GET /v1/tokens', { query: { all: '1' } }),
  );
  const { shown, button } = useTruncatedList(tokens.value ?? [], 50);
  return (
    <Loaded query={tokens}>
      {({ length }) => (
        <Card title={counted(length, 'token')}>
          {length === 0 && (
            <p class="empty">
              No tokens yet. To create a token, run{' '}
              <code>bzzz token create --name NAME --may read</code>
            </p>
          )}
          <ul>
            {shown.map((token) => (
              <li key={token.id}>
                <div class="row">
                  <span class="name">
                    <Text of={token.name} />
                  </span>
                  <Badge {...tokenLabel(token, at)} />
                </div>
                <p>
                  <code>
                    <Text of={token.may.map(scopeLabel).join(', ')} />
                  </code>
                </p>
                <p class="soft">
                  Created <Time of={token.createdAt} />,{' '}
                  {token.usedAt === null ? 'no recorded use' : `last used ${ago(token.usedAt, at)}`}
                </p>
              </li>
            ))}
          </ul>
          {button}
        </Card>
      )}
    </Loaded>
  );
}
