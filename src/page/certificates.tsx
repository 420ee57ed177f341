/**
 * The managed certificate authorities (CAs) in the web UI: a list of all, and a page for each.
 * @module
 */
import type { JSX } from 'preact';
import { counted } from '../base/counted.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { sizeText } from '../base/size-text.ts';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { Inventory } from './inventory.tsx';
import { type Authority, authorityLabel, byName, revocationListText } from './labels.ts';
import { Badge, Card, Properties, Time, Title } from './layout.tsx';
import { Hidden, Loaded } from './loaded.tsx';
import { href, type Route } from './route.ts';
import { Text } from './text.tsx';
import { useQuery } from './use-query.tsx';

const KINDS = { x509: 'X.509', ssh: 'SSH' } as const;

export const CertificatesView = ({ id }: Route): JSX.Element =>
  id === '' ? <Authorities /> : <AuthorityView id={id} />;

function Authorities(): JSX.Element {
  const { connector, overview, may } = useCluster();
  const query = useQuery('authorities', () => connector.call('GET /v1/ca'));
  return (
    <>
      <Title text="Certificates" />
      <Loaded query={query}>
        {(all) =>
          all.length === 0 && may('read') ? (
            <Card title="No certificate authorities">
              <p class="empty">To issue TLS certificates with ACME, run on a host:</p>
              <Command text="bzzz cert init tls --names '*.lab' --url https://ca.lab:4750 --acme 7d" />
              <p class="empty">For SSH certificates:</p>
              <Command text="bzzz cert init staff --principals deploy --max 8h" />
            </Card>
          ) : (
            <>
              <Card title="Certificate authorities">
                <ul>
                  {all
                    .toSorted((a, b) => byName.compare(a.name, b.name))
                    .map((one) => (
                      <li key={one.keyId}>
                        <div class="row">
                          <a class="name" href={href('certificates', one.keyId)}>
                            <Text of={one.name} />
                          </a>
                          <Badge {...authorityLabel(one, overview.at)} />
                        </div>
                        <Status of={one} />
                      </li>
                    ))}
                </ul>
                {!may('read') && (
                  <Hidden what={`any ${all.length > 0 ? 'other ' : ''}certificate authorities`} />
                )}
              </Card>
              {all.length > 0 && <Inventory of={all} isSummary />}
            </>
          )
        }
      </Loaded>
    </>
  );
}

function Status({ of: { ca, chain, list, usage } }: { readonly of: Authority }): JSX.Element {
  const { at } = useCluster().overview;
  return (
    <Properties
      of={{
        Type: KINDS[ca.kind],
        Expires: chain && <Time of={chain.until} />,
        'Revocation list': list && revocationListText(list, at),
        Inventory: `${counted(usage.rows, 'certificate')}, ${sizeText(usage.bytes)}, ${Math.floor(100 * usage.fraction)}% of quota`,
      }}
    />
  );
}

function AuthorityView({ id }: { readonly id: string }): JSX.Element {
  const { connector, overview } = useCluster();
  const load = () => connector.call('GET /v1/ca/{key}', { path: { key: id } });
  const query = useQuery(id, load);
  const parents = [{ text: 'Certificates', href: href('certificates') }];
  return (
    <>
      <Title text={query.value?.name ?? 'Certificate authority'} parents={parents}>
        {query.value && <Badge {...authorityLabel(query.value, overview.at)} />}
      </Title>
      <Loaded query={query}>
        {(authority) => (
          <>
            <div class="columns">
              <Clients of={authority} />
              <Card
                title="Status"
                action={<a href={href('keys', authority.keyId)}>Holders and rules</a>}
              >
                <Status of={authority} />
              </Card>
            </div>
            <Inventory of={[authority]} />
          </>
        )}
      </Loaded>
    </>
  );
}

/** The commands and URLs with which clients use a CA. */
function Clients({ of: { name, keyId, ca, allow } }: { readonly of: Authority }): JSX.Element {
  const url = ca.kind === 'x509' && ca.url ? new URL(ca.url) : undefined;
  const files = `http://${url ? `${url.hostname}:${url.port || 443}` : 'HOST:PORT'}/ca/${keyId}`;
  const isAcme = (rule: string): boolean => /[:,]acme=/.test(rule);
  const word = shellQuote(name);
  const values =
    ca.kind === 'ssh'
      ? { 'Issue with': `bzzz cert ssh ${word}`, 'Revocation list': `${files}/revoked` }
      : {
          'ACME directory': url && allow.some(isAcme) && `${url.origin}/acme/${name}/directory`,
          'Issue with': !allow.every(isAcme) && `bzzz cert issue --ca ${word} --csr FILE`,
          // A root from one host's URL could be forged, whereas the command verifies it.
          'CA certificate': `bzzz cert show ${word} --out ${word}.crt`,
          'Revocation list': `${files}/crl`,
        };
  const rows = Object.entries(values).map(([label, text]) => [
    label,
    text && <Command text={text} />,
  ]);
  return (
    <Card title="For clients">
      <Properties of={Object.fromEntries(rows)} />
      {!url && <p class="soft">HOST:PORT is the network listener of any host.</p>}
    </Card>
  );
}
