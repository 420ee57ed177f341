/**
 * The file browser of the web UI. A route's ID is a directory if it is empty or ends with a slash.
 * Otherwise it is a file's plain path, or the UCXL address of a file that has no path.
 * @module
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import { pinnedAddress } from '../base/pinned-address.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { fromHex } from '../client/hex.ts';
import type { Connector, Routes } from '../client/types.ts';
import { ENCRYPTED_TYPE } from '../ucxl/encrypted/type.ts';
import { addressOfPath, isPlainPath, pathOfAddress, patternOfPrefix } from '../ucxl/file-paths.ts';
import { LOCK_TYPE } from '../ucxl/lock-type.ts';
import { Writer } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { byName } from './labels.ts';
import { Badge, Card, Tabs, Time, Title } from './layout.tsx';
import { ViewLink } from './links.tsx';
import { Hidden, Loaded } from './loaded.tsx';
import { isAnswer } from './query.ts';
import { Resolved } from './resolve.tsx';
import { href, type Route, withoutSelector } from './route.ts';
import { Text, TextBlock } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';
import { useQuery } from './use-query.tsx';

type Listing = Routes['GET /v1/records/discover']['result'];
type Version = Routes['GET /v1/records/history']['result'][number]['siblings'][number];

/** The pages, of 1,000 files each, that are fetched before the user has to ask for more. */
const LIST_PAGES = 5;
const HISTORY_PAGE_SIZE = 20;
const PREVIEW_BYTES = 256 * 1_024;

const isAddress = (id: string): boolean => id.startsWith('ucxl://');

export function FilesView(route: Route): JSX.Element {
  const { id } = route;
  const names = isAddress(id) ? [id] : id.split('/').filter((name) => name !== '');
  const parents = names.map((_, i) => ({
    text: names[i - 1] ?? 'Files',
    href: href('files', i === 0 ? '' : `${names.slice(0, i).join('/')}/`),
  }));
  return (
    <>
      <Title text={names.at(-1) ?? 'Files'} parents={parents} />
      {id === '' || id.endsWith('/') ? <Directory {...route} /> : <File {...route} />}
    </>
  );
}

interface Entry {
  /** A subdirectory's name ends with a slash. */
  readonly name: string;
  readonly files: number;
  readonly newest: Listing['found'][number];
}

/** Fetches the entries of a directory, subdirectories first. The API lists files recursively. */
async function list(
  connector: Connector,
  { id, query: { show } }: Route,
  pages: number,
): Promise<{ readonly entries: readonly Entry[] } & Pick<Listing, 'partial' | 'next'>> {
  const address = show === 'addresses' ? 'ucxl://any:any@any:any/**' : patternOfPrefix(id);
  const prefix = id.normalize('NFC').replace(/^\.\//, '');
  const nameOf = (file: string): string | undefined => {
    const path = pathOfAddress(file)?.replace(/^\.\//, '');
    if (show === 'addresses') return path === undefined ? file : undefined;
    return path?.startsWith(prefix) ? /^[^/]*\/?/.exec(path.slice(prefix.length))?.[0] : undefined;
  };
  const entries = new Map<string, Entry>();
  let [partial, next]: [boolean, string | null] = [false, ''];
  for (let i = 0; i < pages && next !== null; i++) {
    const removed = show === 'deleted' ? '1' : '0';
    const page: Listing = await connector.call('GET /v1/records/discover', {
      query: { address, removed, ...(next === '' ? {} : { after: next }) },
    });
    for (const file of page.found) {
      const name = nameOf(file.address);
      // An entry without a version is a host's announcement.
      if (name === undefined || file.version === null) continue;
      const { files = 0, newest = file } = entries.get(name) ?? {};
      entries.set(name, {
        name,
        files: files + 1,
        newest: file.time > newest.time ? file : newest,
      });
    }
    partial ||= page.partial;
    next = page.next;
  }
  const rank = ({ name }: Entry): number => (name.endsWith('/') ? 0 : 1);
  const order = (a: Entry, b: Entry): number => rank(a) - rank(b) || byName.compare(a.name, b.name);
  return { entries: [...entries.values()].sort(order), partial, next };
}

function Directory(route: Route): JSX.Element {
  const { id, query } = route;
  const { connector, may, mayOpen } = useCluster();
  const seesAll = may('read') || (id !== '' && mayOpen('files', id));
  const [pages, setPages] = useState(LIST_PAGES);
  // A longer listing is too expensive to repeat with every overview.
  const revision = pages > LIST_PAGES ? pages : undefined;
  const listing = useQuery(href('files', id, query), () => list(connector, route, pages), revision);
  const { shown, button } = useTruncatedList(listing.value?.entries ?? [], 200);
  const tabs = [
    ['', 'Current'],
    ['deleted', 'Include deleted'],
  ];
  if (id === '') tabs.push(['addresses', 'Without a path']);
  const links = tabs.map(([show = '', text = '']) => ({
    text,
    href: href('files', id, { show }),
    isCurrent: show === (query.show ?? ''),
  }));
  return (
    <Card title="Contents" action={<Tabs label="Files to list" links={links} />}>
      <Loaded query={listing}>
        {({ partial, next }) => (
          <>
            {partial && <p class="notice">Some hosts did not respond, so files may be missing.</p>}
            {shown.length === 0 && next === null && seesAll && !partial && (
              <p class="empty">
                {query.show === 'addresses' ? (
                  'All files have a path.'
                ) : (
                  <>
                    No files here. To store a file, run <code>bzzz put PATH --file FILE</code>
                  </>
                )}
              </p>
            )}
            <ul>
              {shown.map(({ name, files, newest }) => {
                const isDirectory = name.endsWith('/');
                return (
                  <li key={name} class="row">
                    <span class={`name ${isDirectory ? 'directory' : 'file'}`}>
                      <a href={href('files', id + name, isDirectory ? query : {})}>
                        <Text of={name} />
                      </a>{' '}
                      {!isDirectory && newest.pin === null && <Badge tone="bad" text="Deleted" />}
                      {!isDirectory && newest.conflicts && <Badge tone="warn" text="Conflict" />}
                    </span>
                    <small>
                      {isDirectory ? counted(files, 'file') : `Version ${newest.version}`} ·{' '}
                      <Time of={newest.time} />
                    </small>
                  </li>
                );
              })}
            </ul>
            {button}
            {!seesAll && <Hidden what="the files that you cannot read" />}
            {next !== null && (
              <p class="pager">
                <span class="soft">This list is incomplete.</span>
                <button type="button" class="small" onClick={() => setPages(2 * pages)}>
                  Load more files
                </button>
              </p>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

interface Preview {
  /** Undefined if the file has no single latest version. */
  readonly version?: Version;
  readonly text?: string;
  /** Why there is no text. */
  readonly note?: string;
}

/** Fetches a version's text. Its media type is the author's claim, so nothing is rendered by it. */
async function preview(connector: Connector, address: string, version: Version): Promise<Preview> {
  const { deleted, dropped, type, size, pin } = version;
  if (deleted || pin === null) return { version, note: 'The file was deleted in this version.' };
  if (dropped) return { version, note: 'The content of this version is no longer stored.' };
  if (type === ENCRYPTED_TYPE) return { version, note: 'This version is encrypted.' };
  if (size === 0) return { version, note: 'This version is empty.' };
  if (size > PREVIEW_BYTES) return { version, note: 'This version is too large to show.' };
  const query = { address: pinnedAddress(address, pin) };
  const { bytes } = await connector.call('GET /v1/records/get', { query });
  const text = new TextDecoder().decode(fromHex(bytes));
  const isText = !text.includes('\0') && new TextEncoder().encode(text).length <= size;
  return isText ? { version, text } : { version, note: 'This version is not UTF-8 text.' };
}

async function hasConflicts(connector: Connector, address: string): Promise<boolean> {
  const query = { address, removed: '1' } as const;
  const { found } = await connector.call('GET /v1/records/discover', { query });
  return found.some(({ conflicts }) => conflicts !== undefined);
}

/** Shows one version and the history. `pin` selects one of several conflicting versions. */
function File({ id, query }: Route): JSX.Element {
  const { connector } = useCluster();
  const { version: wanted, pin, before = '' } = query;
  const address = (): string => (isAddress(id) ? withoutSelector(id) : addressOfPath(id));
  const versions = async (limit: number, below: string) =>
    connector.call('GET /v1/records/history', {
      query: { address: address(), limit: String(limit), ...(below && { before: below }) },
    });
  const history = useQuery(before, () => versions(HISTORY_PAGE_SIZE, before));
  const content = useQuery(`${wanted} ${pin}`, async (): Promise<Preview> => {
    const [found] = await versions(1, wanted ? String(Number(wanted) + 1) : '');
    const version = pin ? found?.siblings.find((one) => one.pin === pin) : found;
    if (version === undefined || (wanted && String(version.version) !== wanted)) {
      throw new BzzzError('NOT_FOUND', wanted ? `version ${wanted} not found` : 'file not found');
    }
    if (!wanted && (await hasConflicts(connector, address()))) {
      return { note: 'This file has conflicting versions. Choose one in the history.' };
    }
    return preview(connector, address(), version);
  });
  const shown = content.value?.version;
  const path = isPlainPath(id) && !id.startsWith('-') ? id : `./${id}`;
  const argument = isAddress(id) ? withoutSelector(id) : path;
  const oldest = history.value?.[0]?.version ?? 1;
  // A built-in record, such as a signature, has an address but no history.
  if (isAddress(id) && isAnswer(history.error)) return <Resolved address={id} />;
  const links = shown && (
    <span class="links">
      {shown.type === LOCK_TYPE && (
        <ViewLink view="locks" id={argument}>
          Show holder
        </ViewLink>
      )}
      {!shown.deleted && !pin && (
        <ViewLink view="resolve" id={address().replace(/^ucxl:\/\/[^/]*/, `$&/*~${shown.version}`)}>
          Resolve
        </ViewLink>
      )}
    </span>
  );
  return (
    <div class="columns file-view">
      <Card title={shown ? `Version ${shown.version}` : 'Content'} action={links}>
        <Loaded query={content}>
          {({ version, text, note }) => (
            <>
              {text === undefined ? <p class="empty">{note}</p> : <TextBlock of={text} />}
              {version && !version.deleted && !version.dropped && (
                <Command
                  text={`bzzz get ${pin ? shellQuote(pinnedAddress(address(), pin)) : `${shellQuote(argument)} --at ${shellQuote(String(version.version))}`}`}
                  label="download command"
                />
              )}
            </>
          )}
        </Loaded>
      </Card>
      <Card title="History">
        <Loaded query={history}>
          {(page) => (
            <ul>
              {page.toReversed().flatMap((main) =>
                [main, ...main.siblings].map((one) => {
                  const sibling = one === main ? '' : (one.pin ?? '');
                  const link = href('files', id, {
                    version: `${main.version}`,
                    pin: sibling,
                    before,
                  });
                  const isShown = one.version === shown?.version && one.pin === shown.pin;
                  return (
                    <li key={link}>
                      <div class="row">
                        <a href={link} aria-current={isShown}>
                          Version {one.version}
                        </a>
                        {one !== main && <Badge tone="warn" text="Conflict" />}
                        <small>{one.deleted ? 'Deleted' : counted(one.size, 'byte')}</small>
                      </div>
                      <p class="soft">
                        <Time of={one.time} /> · <Writer by={one.by} host={one.author} />
                      </p>
                    </li>
                  );
                }),
              )}
            </ul>
          )}
        </Loaded>
        <p class="pager">
          {before && <a href={href('files', id, { ...query, before: '' })}>Newest versions</a>}
          {history.value?.length === HISTORY_PAGE_SIZE && oldest > 1 && (
            <a href={href('files', id, { ...query, before: String(oldest) })}>Older versions</a>
          )}
        </p>
      </Card>
    </div>
  );
}
