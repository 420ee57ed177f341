/**
 * Assembles the parts that serve API clients over the network: host names, TLS identity, connection
 * rate limit and listener. They are created before the node, whose port they may share.
 * @module
 */
import type { Clock, Logger } from '../../base/ports.ts';
import type { Config } from '../../config/config.ts';
import { parseHttpListen, sharesPort } from '../../config/http-listen.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import type { TokenGrant } from '../scope.ts';
import { HostNames } from './host-names.ts';
import { IdentityWatch } from './identity-watch.ts';
import { HttpListener } from './listener.ts';
import { type StrangerLimits, Strangers } from './strangers.ts';
import type { TlsIdentity } from './tls-identity.ts';

export interface NetworkAccess {
  readonly names: HostNames;
  readonly strangers: Strangers;
  readonly listener: HttpListener;
  readonly identity: () => TlsIdentity;
  /** Warnings for `bzzz status`. */
  readonly warnings: () => readonly string[];
  /** Takes over API connections from the libp2p port. Undefined unless the port is shared. */
  readonly visitors: HttpListener['bring'] | undefined;
  readonly check: (bearer: string, queuedBy: readonly string[]) => Promise<TokenGrant | undefined>;
}

export interface NetworkAccessDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /** Returns the rights of a bearer token, or undefined if it is invalid. */
  readonly check: NetworkAccess['check'];
  readonly limits?: StrangerLimits;
  readonly setupMs?: number | undefined;
}

/**
 * Returns undefined if `BZZZ_HTTP_LISTEN` is off.
 * @throws the errors of `loadTlsIdentity`.
 */
export async function openNetworkAccess(
  config: Pick<
    Config,
    'dataDir' | 'httpListen' | 'httpNames' | 'httpCertificate' | 'httpKey' | 'listen'
  >,
  { clock, log, check, limits, setupMs }: NetworkAccessDeps,
): Promise<NetworkAccess | undefined> {
  const place = parseHttpListen(config.httpListen);
  if (place === undefined) return undefined;
  const watch = await IdentityWatch.open(
    {
      ownKey: dataDirPaths(config.dataDir).httpKey,
      certificate: config.httpCertificate,
      key: config.httpKey,
    },
    { clock, log },
  );
  const identity = (): TlsIdentity => watch.current;
  const names = new HostNames(
    () => [...config.httpNames, ...(identity().names ?? [])],
    () => clock.now(),
  );
  const strangers = new Strangers(limits);
  const isShared = sharesPort(place, config.listen);
  const listener = new HttpListener(
    { place, isShared, setupMs },
    { identity, names, strangers, clock, log },
  );
  const visitors: NetworkAccess['visitors'] = (connection, speech) =>
    listener.bring(connection, speech);
  return {
    names,
    strangers,
    listener,
    check,
    identity,
    visitors: isShared ? visitors : undefined,
    warnings: () => [listener.trouble ?? [], watch.warnings].flat(),
  };
}
