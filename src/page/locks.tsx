/**
 * The view that shows who holds the locks at or below a path. Locks are files, and have no index of
 * their own, so the view searches one directory.
 * @module
 */
import type { JSX } from 'preact';
import { durationText } from '../base/duration-text.ts';
import { BzzzError } from '../base/errors.ts';
import { fromHex } from '../client/hex.ts';
import type { Connector, Routes } from '../client/types.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';
import { LOCK_TYPE } from '../ucxl/lock-type.ts';
import { Writer } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { Card, Time, Title } from './layout.tsx';
import { ViewLink } from './links.tsx';
import { Hidden, Loaded } from './loaded.tsx';
import { Lookup } from './lookup.tsx';
import { type Route, withoutSelector } from './route.ts';
import { Text } from './text.tsx';
import { useQuery } from './use-query.tsx';

/** The directory that the manual suggests for locks. */
const DEFAULT_PATH = 'locks/';
/** Each lock takes a request of its own. */
const MAX_LOCKS = 50;

type HeldLock = Routes['GET /v1/records/get']['result'] & {
  readonly token: number;
  readonly ttlMs: number;
};

function tokenOf(hex: string): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(fromHex(hex))).token;
  } catch {
    // Any writer can give a file the media type of a lock.
    return undefined;
  }
}

/** A listing lacks the TTL, which tells a lock from a file of the same type. */
async function readLock(connector: Connector, address: string): Promise<readonly HeldLock[]> {
  try {
    const record = await connector.call('GET /v1/records/get', { query: { address } });
    const { type, ttlMs, bytes } = record;
    const token = type === LOCK_TYPE && tokenOf(bytes);
    return typeof token === 'number' && ttlMs !== undefined ? [{ ...record, token, ttlMs }] : [];
  } catch (thrown) {
    const isReleased = thrown instanceof BzzzError && ['GONE', 'NOT_FOUND'].includes(thrown.code);
    if (isReleased) return [];
    throw thrown;
  }
}

async function findLocks(connector: Connector, path: string) {
  const { found, next, partial } = await connector.call('GET /v1/records/discover', {
    query: { address: path, values: '1' },
  });
  const listed = found.filter(({ type }) => type === LOCK_TYPE);
  const locks = await Promise.all(
    listed.slice(0, MAX_LOCKS).map(({ address }) => readLock(connector, address)),
  );
  return { locks: locks.flat(), partial, isCut: next !== null || listed.length > MAX_LOCKS };
}

export function LocksView({ id }: Route): JSX.Element {
  const { connector, may, mayOpen } = useCluster();
  const path = id || DEFAULT_PATH;
  const query = useQuery(path, () => findLocks(connector, path));
  const seesAll = may('read') || mayOpen('files', path);
  return (
    <>
      <Title text="Locks">
        <p class="soft">
          A lock can have any path. Enter <code>/</code> to search all paths.
        </p>
      </Title>
      <Lookup view="locks" value={path} label="Path of a lock or directory" button="Search" />
      <Card title="Held locks">
        <Loaded query={query}>
          {({ locks, partial, isCut }) => (
            <>
              {partial && (
                <p class="notice">Some hosts did not respond, so locks may be missing.</p>
              )}
              {isCut && (
                <p class="notice">
                  This path has too many files to search them all. Enter a longer path.
                </p>
              )}
              {locks.length === 0 && seesAll && !partial && !isCut && (
                <p class="empty">
                  No lock is held at or below <Text of={path} />
                </p>
              )}
              <ul>
                {locks.map((lock) => (
                  <LockRow key={lock.address} of={lock} />
                ))}
              </ul>
              {!seesAll && <Hidden what="the locks at paths that you cannot read" />}
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

function LockRow({ of }: { readonly of: HeldLock }): JSX.Element {
  const { by, writer, time, token, ttlMs } = of;
  const path = pathOfAddress(of.address) ?? withoutSelector(of.address);
  return (
    <li>
      <div class="row">
        <span class="name">
          <ViewLink view="files" id={path}>
            <Text of={path} />
          </ViewLink>
        </span>
        <span>
          Held by{' '}
          {writer === null ? (
            'an unknown client'
          ) : (
            <Writer by={by ?? 'a local client'} host={writer} />
          )}
        </span>
      </div>
      <p class="soft">
        Fencing token {token} · TTL {durationText(ttlMs)}
        {time !== null && (
          <>
            {' '}
            · last renewed <Time of={time} />
          </>
        )}
      </p>
    </li>
  );
}
