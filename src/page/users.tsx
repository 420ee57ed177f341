/**
 * Users in the web UI: the read-only access list, and the permissions of the signed-in user.
 * @module
 */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { counted, joinNames } from '../base/counted.ts';
import type { Routes } from '../client/types.ts';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { ago, span, type User } from './labels.ts';
import { Badge, Card, Properties, Title } from './layout.tsx';
import { Loaded } from './loaded.tsx';
import { href } from './route.ts';
import { Text, TextWithCode } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';
import { useQuery } from './use-query.tsx';

type Access = Routes['GET /v1/access']['result'];

export function UsersView(): JSX.Element {
  const { connector } = useCluster();
  const access = useQuery('access', () => connector.call('GET /v1/access'));
  return (
    <>
      <Title text="Users">
        <p class="soft">
          Administrators manage users with <code>bzzz user</code>.
        </p>
      </Title>
      <Loaded query={access}>
        {(value) =>
          value.hash === null ? (
            <Card title="No users yet">
              <p class="empty">
                To add the first administrator, run{' '}
                <code>bzzz access init NAME --ssh-key FILE</code> on each host.
              </p>
            </Card>
          ) : (
            <div class="columns">
              <Users all={value.users} />
              <ListState of={value} />
            </div>
          )
        }
      </Loaded>
    </>
  );
}

function Users({ all }: { readonly all: Access['users'] }): JSX.Element {
  const [find, setFind] = useState('');
  const wanted = find.trim().toLowerCase();
  const found = all.filter(({ name, may, allow, credentials }) =>
    [name, ...may, ...allow, ...credentials].some((text) => text.toLowerCase().includes(wanted)),
  );
  const { shown, button } = useTruncatedList(found, 50);
  const search = (
    <input
      type="search"
      aria-label="Search users"
      placeholder="Name or permission"
      value={find}
      onInput={(event) => setFind(event.currentTarget.value)}
    />
  );
  return (
    <Card title={counted(all.length, 'user')} action={search}>
      {found.length === 0 && <p class="empty">No users match your search.</p>}
      <ul>
        {shown.map((user) => (
          <UserItem key={user.name} of={user}>
            {user.credentials.map((credential) => (
              <p key={credential} class="soft">
                <Text of={credential} />
              </p>
            ))}
          </UserItem>
        ))}
      </ul>
      {button}
    </Card>
  );
}

function UserItem(props: {
  readonly of: User;
  readonly children?: ComponentChildren;
}): JSX.Element {
  const { overview, mayOpen } = useCluster();
  const { at } = overview;
  const { name, admin, may, allow, expiresAt } = props.of;
  const permissions = [...may, ...allow];
  return (
    <li>
      <div class="row">
        <span class="name">
          {mayOpen('audit') ? (
            <a href={href('audit', '', { user: name })} title="Show in audit log">
              <Text of={name} />
            </a>
          ) : (
            <Text of={name} />
          )}
        </span>
        {admin && <Badge tone="good" text="Administrator" />}
        {expiresAt !== null &&
          (expiresAt <= at ? (
            <Badge tone="bad" text={`Expired ${ago(expiresAt, at)}`} />
          ) : (
            <small>Expires in {span(at, expiresAt)}</small>
          ))}
      </div>
      {permissions.length > 0 ? (
        <p>
          <code>
            <Text of={permissions.join(', ')} />
          </code>
        </p>
      ) : (
        !admin && <p>No permissions</p>
      )}
      {props.children}
    </li>
  );
}

function ListState({ of }: { readonly of: Access }): JSX.Element {
  const { nameOf } = useCluster();
  const others = of.members.filter(({ hash }) => hash !== of.hash);
  return (
    <Card title="Access list">
      {of.warnings.map((warning) => (
        <p key={warning} class="notice">
          Warning: <TextWithCode of={warning} />
        </p>
      ))}
      <Properties
        of={{
          Version: String(of.serial),
          'Changes need': counted(of.quorum, 'administrator'),
          Status: of.mode !== 'serving' && `This host is ${of.mode}, and refuses users`,
          'Not confirmed by': joinNames(others.map(({ peerId }) => nameOf(peerId))),
        }}
      />
      {/* The link itself is not shown, because this one host could forge its TLS key hashes. */}
      <p class="soft">
        To print the link with which users log in, run this on your own machine, or on two hosts:
      </p>
      <Command text="bzzz access link" />
    </Card>
  );
}

export const OwnPermissions = ({ user }: { readonly user: User }): JSX.Element => (
  <Card title="Your permissions">
    <ul>
      <UserItem of={user} />
    </ul>
  </Card>
);
