/**
 * The view of one key in the web UI: its public key, holders, rules and recent use.
 * @module
 */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { counted } from '../base/counted.ts';
import { shellQuote } from '../base/shell-quote.ts';
import type { Routes } from '../client/types.ts';
import { exportFormatsOf, rulesPermitExport } from '../mpc/keys/export-formats.ts';
import { CA_NAMES, formatsOf, keyTypeText, ruleApprovals } from '../mpc/keys/key-labels.ts';
import { splitRule } from '../mpc/policy/formats/limit.ts';
import { allowsPath } from '../mpc/policy/formats/path-limit.ts';
import { PROTECTION_TEXTS, shareText } from '../mpc/redundancy/health-labels.ts';
import { guardText } from '../mpc/review/guard.ts';
import { type KeyExportFormat, verbOf } from '../mpc/types.ts';
import { RecentEvents } from './audit.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { StateBadge } from './hosts.tsx';
import { ADDRESS_TITLES, type AddressFormat, KeyAddress } from './key-address.tsx';
import { KeyUsage } from './key-usage.tsx';
import { useKeySearch } from './keys.tsx';
import {
  availabilityLabel,
  byName,
  capitalized,
  type KeyRow,
  type Label,
  type NameLookup,
  ownShareProblem,
  UNVERIFIED,
} from './labels.ts';
import { Badge, Card, Properties, Tabs, Time, Title } from './layout.tsx';
import { HostLink } from './links.tsx';
import { Loaded } from './loaded.tsx';
import { href, type Route } from './route.ts';
import { Text, TextWithCode } from './text.tsx';
import { isPayment, Totals } from './totals.tsx';
import { useQuery } from './use-query.tsx';

type Key = Routes['GET /v1/keys/{name}']['result'];

/** In the order of the tabs. Addresses have a card of their own. */
const FORMAT_NAMES: Readonly<Partial<Record<KeyExportFormat, string>>> = {
  pem: 'PEM',
  ssh: 'OpenSSH',
  xpub: 'xpub',
  age: 'age recipient',
  'age-identity': 'age identity',
  minisign: 'minisign',
  signify: 'signify',
  jwk: 'JWK',
  jwks: 'JWKS',
  'zf-json': 'FROST package',
};

const HOLDER_STATES: Readonly<Record<KeyRow['holders'][number]['state'], Label>> = {
  signs: { tone: 'good', text: 'Ready' },
  'not ready': { tone: 'warn', text: 'Not ready' },
  away: { tone: 'bad', text: 'Offline' },
  'no share': { tone: 'bad', text: 'No share' },
};

/** The problems that are more specific than a holder's state. */
const HOLDER_PROBLEMS: Readonly<Record<string, Label>> = {
  stopped: { tone: 'warn', text: 'Key stopped' },
  removed: { tone: 'bad', text: 'Removed' },
};

const sortPeers = (peers: readonly string[], nameOf: NameLookup): string[] =>
  peers.toSorted((a, b) => byName.compare(nameOf(a), nameOf(b)));

export function KeyView({ id, query }: Route): JSX.Element {
  const { connector, overview, may } = useCluster();
  const load = (): Promise<Key> => connector.call('GET /v1/keys/{name}', { path: { name: id } });
  const key = useQuery(id, load);
  const keyId = key.value?.keyId;
  // The overview has no row for a key that is retired or not confirmed yet.
  const row = useKeySearch(keyId ?? '').value?.rows.find((one) => one.keyId === keyId);
  return (
    <>
      <Title text={key.value?.name ?? id} parents={[{ text: 'Keys', href: href('keys') }]}>
        {row && <StateBadge {...availabilityLabel(row, new Set())} />}
        {key.value?.status === 'retired' && <Badge tone="bad" text="Retired" />}
        {!row && key.value?.unverifiedHolders && <Badge {...UNVERIFIED} />}
        {key.value?.ca && (
          <p class="soft">
            This key is an {CA_NAMES[key.value.ca.kind]}.{' '}
            <a href={href('certificates', key.value.keyId)}>Show its certificates</a>
          </p>
        )}
      </Title>
      <Loaded query={key}>
        {(value) => (
          <>
            <div class="columns">
              <div>
                <PublicKey of={value} id={id} format={query.format} />
                <Address of={value} />
                <KeyDetails of={value} />
              </div>
              <div>
                <Holders of={value} row={row} />
                <Rules of={value} />
                {(value.totals ||
                  (formatsOf(value.allow)?.some(isPayment) ?? addressFormatOf(value))) && (
                  <Card title="Remaining totals">
                    <Totals of={value} />
                  </Card>
                )}
                {may('read') && <Dependents key={value.keyId} of={value} />}
              </div>
            </div>
            <RecentEvents
              title="Recent use"
              filter={{ key: value.shadowed ? value.keyId : value.name }}
              signatures={overview.signatures.filter((one) => one.key === value.name)}
            />
          </>
        )}
      </Loaded>
    </>
  );
}

/** Most Ed25519 keys are for SSH or releases, so only their rules show that one is a wallet's. */
const showsXpub = ({ suite, allow = [] }: Key): boolean =>
  suite !== 'ed25519' || allow.some((rule) => /^sol-tx\b|[:,]path=/.test(rule));

/** The formats that the daemon exports for this key. */
const exportsOf = ({ suite, allow }: Key): readonly KeyExportFormat[] =>
  exportFormatsOf(suite).filter((one) => allow === undefined || rulesPermitExport(allow, one));

const addressFormatOf = (key: Key): AddressFormat | undefined =>
  exportsOf(key).find((one): one is AddressFormat => one in ADDRESS_TITLES);

function Address({ of: key }: { readonly of: Key }): JSX.Element | null {
  const { keyId, name, shadowed, status, suite, allow } = key;
  const format = addressFormatOf(key);
  // Funds at the address of a retired key would be lost.
  if (format === undefined || status === 'retired') return null;
  const mayRootSign = allow?.some((rule) => allowsPath(splitRule(rule), suite, []));
  return (
    <KeyAddress
      keyId={keyId}
      name={name}
      isShadowed={Boolean(shadowed)}
      format={format}
      mayRootSign={mayRootSign ?? true}
    />
  );
}

function PublicKey(props: {
  readonly of: Key;
  /** The key's name or ID in the URL. */
  readonly id: string;
  readonly format: string | undefined;
}): JSX.Element {
  const { connector } = useCluster();
  const { keyId, publicKey, taproot } = props.of;
  const exported = exportsOf(props.of).filter((one) => one !== 'xpub' || showsXpub(props.of));
  const order = Object.keys(FORMAT_NAMES) as KeyExportFormat[];
  const formats = [...order.filter((one) => exported.includes(one)), 'hex' as const];
  const format = formats.find((one) => one === props.format) ?? formats[0] ?? 'hex';
  const text = useQuery(`${keyId} ${format}`, async () => {
    if (format === 'hex') return publicKey;
    const input = { path: { name: keyId }, query: { format } };
    return (await connector.call('GET /v1/keys/{name}/export', input)).text;
  });
  const links = formats.map((one) => ({
    text: one === 'hex' ? 'Hex' : (FORMAT_NAMES[one] ?? one),
    href: href('keys', props.id, { format: one }),
    isCurrent: one === format,
  }));
  return (
    <Card title="Public key">
      <Tabs label="Public key format" links={links} />
      <Loaded query={text}>{(value) => <Command text={value} label="public key" />}</Loaded>
      {taproot && <Properties of={{ 'Taproot script': <Command text={taproot.scriptPubKey} /> }} />}
    </Card>
  );
}

function approvalText({ policy, guard, allow }: Key): string {
  if (policy === 'approve') return 'By hosts, so the key must be converted before it can be used';
  if (guard === undefined) return 'Not required';
  if (guard.approvals > 0) return 'Required for each request';
  return ruleApprovals(allow) > 0
    ? 'Required by some rules'
    : "Only if the user's rules require it";
}

function Rules({ of: key }: { readonly of: Key }): JSX.Element {
  const { nameOf, may } = useCluster();
  const { allow, limits, requesters, suite } = key;
  const warnings = [...(key.guardWarnings ?? []), ...(key.ruleWarnings ?? [])];
  const rules = allow?.map((rule) => (
    <code key={rule} class="rule">
      <Text of={rule} />
    </code>
  ));
  const hosts = sortPeers(requesters, nameOf).map((peerId, i) => [
    i > 0 && ', ',
    <HostLink key={peerId} peerId={peerId} />,
  ]);
  return (
    <Card title="Rules">
      <Properties
        of={{
          Guard: key.guard && capitalized(guardText(key.guard)),
          Approval: approvalText(key),
          Requesters: hosts.length > 0 ? hosts : 'None',
          Clients: limits.namedTokens ? 'Only named tokens' : undefined,
          'May sign':
            verbOf(suite) === 'sign' ? (rules ?? 'Any message') : 'Nothing; it only decrypts',
          Warnings:
            warnings.length > 0 &&
            warnings.map((warning) => (
              <div key={warning} class="warn">
                <TextWithCode of={warning} />
              </div>
            )),
          'Policy program': limits.policyProgram ? 'Required on every holder' : undefined,
          'Size limit': limits.messageBytes && counted(limits.messageBytes, 'byte'),
          'Rate limit': limits.perMinute ? `${limits.perMinute} per minute` : 'None',
          'Pending changes': may('read')
            ? key.changes?.map(({ sessionId }) => (
                <Command
                  key={sessionId}
                  text={`bzzz session show ${shellQuote(sessionId.slice(0, 16))}`}
                />
              ))
            : key.changes && `${key.changes.length}, with details hidden from you`,
        }}
      />
    </Card>
  );
}

/** The report is expensive, so it is loaded on request, or if a retirement is pending. */
function Dependents({ of: key }: { readonly of: Key }): JSX.Element {
  const [isRequested, setRequested] = useState(false);
  return (
    <Card title="What depends on this key">
      {isRequested || key.changes?.some(({ retires }) => retires) ? (
        <KeyUsage of={{ keyId: key.keyId }} />
      ) : (
        <button type="button" class="small" onClick={() => setRequested(true)}>
          Check all hosts
        </button>
      )}
    </Card>
  );
}

function Holders({
  of: key,
  row,
}: {
  readonly of: Key;
  readonly row: KeyRow | undefined;
}): JSX.Element {
  const { nameOf } = useCluster();
  const peers = key.parties.map(({ peerId }) => peerId);
  const quorum = `${key.threshold} of ${key.parties.length} required to ${verbOf(key.suite)}`;
  return (
    <Card title="Holders" action={<span class="soft">{quorum}</span>}>
      <ul>
        {sortPeers(peers, nameOf).map((peerId) => {
          const state = row?.holders.find((one) => one.peerId === peerId)?.state;
          const report = key.redundancy?.holders.find((one) => one.peerId === peerId);
          const label = HOLDER_PROBLEMS[report?.problem ?? ''] ?? (state && HOLDER_STATES[state]);
          return (
            <li key={peerId} class="row">
              <span class="name">
                <HostLink peerId={peerId} />
              </span>
              {report && <span class="soft">Share {shareText(key, report)}</span>}
              {label && <StateBadge {...label} />}
            </li>
          );
        })}
      </ul>
      {row?.own && <p class="soft">{ownShareProblem(row)}.</p>}
      {key.redundancy && <Redundancy of={key.redundancy} />}
    </Card>
  );
}

function Redundancy({ of }: { readonly of: NonNullable<Key['redundancy']> }): JSX.Element {
  const { nameOf } = useCluster();
  const { retainedFor, remedy, protection, snapshot } = of;
  const list = (peers: readonly string[]): string =>
    sortPeers(peers, nameOf).map(nameOf).join(', ');
  return (
    <Properties
      of={{
        Remedy: remedy && <TextWithCode of={remedy.text} />,
        Command: remedy?.command && <Command text={remedy.command} />,
        Protected: protection && PROTECTION_TEXTS[protection.state],
        Snapshot: protection && (snapshot?.isCurrent ? 'current' : snapshot ? 'outdated' : 'none'),
        'Not on the recovery list': protection && list(protection.unlisted),
        'Unexpected recovery key on': protection && list(protection.mismatched),
        'No seal from': protection && list(protection.unsealed),
        'Old shares':
          retainedFor && `Retained until the new shares are confirmed by ${list(retainedFor)}`,
      }}
    />
  );
}

function KeyDetails({ of: key }: { readonly of: Key }): JSX.Element {
  return (
    <Card title="Details">
      <Properties
        of={{
          Purpose: key.purpose,
          Type: keyTypeText(key.suite),
          Status: key.status === 'public' ? 'This host is not a holder' : key.status,
          Shares: key.validity,
          Epoch: String(key.epoch),
          Origin: key.existedInFull
            ? 'Imported from a private key that once existed in full'
            : key.imported && 'Imported, so someone may have had the full private key',
          Conflicts: key.conflicts && (
            <Command text={`bzzz key show ${shellQuote(key.keyId.slice(0, 16))}`} />
          ),
          Created: key.createdAt && <Time of={key.createdAt} />,
          'Created by': key.creator && <HostLink peerId={key.creator} />,
          'Key ID': <Command text={key.keyId} label="key ID" />,
        }}
      />
    </Card>
  );
}
