/**
 * The view that resolves a UCXL address or a path, as `bzzz resolve` does, and says what was verified.
 * @module
 */
import type { JSX } from 'preact';
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import { shellQuote } from '../base/shell-quote.ts';
import type { Connector, Result, Routes } from '../client/types.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';
import { LOCK_TYPE } from '../ucxl/lock-type.ts';
import { Writer } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { withNames } from './labels.ts';
import { Card, Properties, Time, Title } from './layout.tsx';
import { HostLink, ViewLink } from './links.tsx';
import { Loaded } from './loaded.tsx';
import { Lookup } from './lookup.tsx';
import { type Route, withoutSelector } from './route.ts';
import { SignatureResult } from './signature-result.tsx';
import { useQuery } from './use-query.tsx';
import { Verification } from './verification.tsx';

type Metadata = Routes['GET /v1/records/resolve']['result'];

export function ResolveView({ id }: Route): JSX.Element {
  return (
    <>
      <Title text="Resolve an address" />
      <Lookup view="resolve" value={id} label="UCXL address or path" button="Resolve" />
      {id === '' ? (
        <p class="soft">
          Enter the address of a signature, a key, a file or another record. <code>bzzz sign</code>{' '}
          and <code>bzzz key show</code> print such addresses.
        </p>
      ) : (
        <Resolved address={id} />
      )}
    </>
  );
}

async function resolve(
  connector: Connector,
  address: string,
): Promise<{ readonly metadata: Metadata; readonly result?: Result }> {
  const metadata = await connector.call('GET /v1/records/resolve', { query: { address } });
  if (metadata.kind !== 'result') return { metadata };
  return { metadata, result: await connector.call('GET /v1/results', { query: { address } }) };
}

export function Resolved({ address }: { readonly address: string }): JSX.Element {
  const { connector } = useCluster();
  const found = useQuery(address, () => resolve(connector, address));
  return (
    <Loaded query={found}>
      {({ metadata, result }) => (
        <>
          {metadata.stale && (
            <p class="notice">This record may be out of date, because no current copy was found.</p>
          )}
          {metadata.conflicts !== undefined && (
            <p class="notice">
              The latest version conflicts with {counted(metadata.conflicts, 'other version')}.
            </p>
          )}
          {result ? (
            <SignatureResult key={result.signature} of={result} address={address} />
          ) : (
            <OtherRecord of={metadata} entered={address} />
          )}
          <Card title="Metadata">
            <MetadataList of={metadata} />
          </Card>
        </>
      )}
    </Loaded>
  );
}

/** The title of each kind of built-in record, what a host checks on it, and what remains a claim. */
const KINDS = {
  certificate: [
    'Key certificate',
    "The holders' signatures on the certificate, and that the key history accepts it.",
    'That the key can be used now.',
  ],
  proposal: ['Session proposal', "The proposer's signature.", 'That the session took place.'],
  events: [
    'Session report',
    "The reporting host's signature.",
    "The events, which are only that host's claims.",
  ],
  membership: [
    'Roster entry',
    'That the entry is part of the signed roster.',
    'That no later entry has changed the membership.',
  ],
  leader: [
    'Leader record',
    "The leader's signature, and the votes that elected it.",
    'That this leader is still online and in office.',
  ],
  registry: [
    'Host announcement',
    "The announcing host's signature.",
    "The fields, which are only that host's claims.",
  ],
} as const;

function claimsOf({ kind, version, by }: Metadata): readonly [string, string, string] {
  if (kind !== undefined && kind !== 'result') return KINDS[kind];
  if (version === null) {
    return [
      'Content',
      'That content with this hash is stored.',
      'Who stored it, and under which address. A hash finds content under any address.',
    ];
  }
  return [
    `Version ${version} of a file`,
    'The signature of the host that wrote this version. It covers the address and the content hash.',
    `The content, which is checked against its hash when it is read. The time${by ? ' and the name of the writer are' : ' is'} only that host's claim.`,
  ];
}

/**
 * Any record but a signature.
 * @param props.entered the user's address. A lying host could name another genuine record.
 */
function OtherRecord(props: { readonly of: Metadata; readonly entered: string }): JSX.Element {
  const { of: metadata, entered } = props;
  const { nameOf } = useCluster();
  const { address, kind, version, type, ttlMs, fields = {} } = metadata;
  const [title, verified, unverified] = claimsOf(metadata);
  const file = pathOfAddress(address) ?? withoutSelector(address);
  const values = Object.entries(fields).map(([name, value]) => [
    name,
    withNames(typeof value === 'string' ? value : JSON.stringify(value), nameOf),
  ]);
  const links = (
    <span class="links">
      {kind === 'certificate' && (
        <ViewLink view="keys" id={String(fields.keyId)}>
          Show key
        </ViewLink>
      )}
      {type === LOCK_TYPE && ttlMs !== undefined && (
        <ViewLink view="locks" id={file}>
          Show holder
        </ViewLink>
      )}
      {kind === undefined && version !== null && (
        <ViewLink view="files" id={file} query={{ version: String(version) }}>
          Show content and history
        </ViewLink>
      )}
    </span>
  );
  return (
    <Card title={title} action={links}>
      <Verification
        byHost={verified}
        unverified={unverified}
        command={kind && `bzzz resolve ${shellQuote(entered)}`}
      />
      <Properties of={Object.fromEntries(values)} />
    </Card>
  );
}

function MetadataList({ of: metadata }: { readonly of: Metadata }): JSX.Element {
  const { address, version, pin, type, size, writer, by, time, ttlMs, holders, siblings } =
    metadata;
  return (
    <Properties
      of={{
        Address: address,
        Path: pathOfAddress(address),
        Version: version !== null && String(version),
        'Content hash': pin,
        Type: type,
        Size: counted(size, 'byte'),
        TTL: ttlMs !== undefined && durationText(ttlMs),
        Author: writer === null ? 'Unknown' : <Writer by={by} host={writer} />,
        Time: time === null ? 'Unknown' : <Time of={time} />,
        'Found on':
          holders.length > 0 &&
          holders.map((peerId, i) => [i > 0 && ', ', <HostLink key={peerId} peerId={peerId} />]),
        Conflicts: siblings
          ?.map((one) => `version ${one.version}: ${one.pin ?? 'deleted'}`)
          .join(', '),
      }}
    />
  );
}
