/**
 * Collects facts about this machine for `bzzz doctor`: disk, network interfaces, ports and
 * bootstrap peers. The daemon runs these checks, or the command does if no daemon responds. The
 * checks are read-only, and each times out after `DIAL_MS`.
 * @module
 */

import { constants } from 'node:fs';
import { access, readFile } from 'node:fs/promises';
import os from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadPeers } from '../../../bootstrap/loader.ts';
import type { BootstrapPeer } from '../../../bootstrap/peer-address.ts';
import { systemCode } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import type { Config } from '../../config/config.ts';
import { dial } from '../../net/diagnostics/dial.ts';
import type {
  BootstrapPeerFacts,
  HostFacts,
  InterfaceFacts,
  ListenFacts,
} from '../../net/diagnostics/types.ts';
import { LinkSocket, linksOf } from '../../net/mdns/links.ts';
import { loadInvitation } from '../../storage/cluster.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { availableSpace, freeSpace } from '../../storage/disk-space.ts';
import { whyNodeIsMissing } from '../../storage/missing-node.ts';
import { localAddresses } from '../../system/local-addresses.ts';
import { hasAddress } from '../../system/own-address.ts';
import { findListener, freePortAfter } from './listeners.ts';

const DIAL_MS = 3_000;
const MDNS_PORT = 5_353;
/** How long to wait for the kernel to report a bind error. */
const BIND_MS = 200;
/** The maximum number of addresses to dial from each list. */
const MAX_DIALLED = 16;

export interface HostOptions {
  readonly config: Config;
  /** Whether the daemon is the systemd service of the Debian package. */
  readonly isService: boolean;
  /** Whether the daemon is running. If so, it holds the listen ports, and they are not checked. */
  readonly isRunning: boolean;
  readonly log: Logger;
}

/** Never throws. Facts that cannot be determined are omitted. */
export async function hostFacts({
  config,
  isService,
  isRunning,
  log,
}: HostOptions): Promise<HostFacts> {
  const { dataDir, mdnsEnabled } = config;
  const [disk, missingNode, interfaces, mdnsProblem, listen, bootstrapPeers] = await Promise.all([
    diskOf(dataDir),
    // A disk that hangs must not delay the other facts.
    Promise.race([whyNodeIsMissing(dataDir), sleep(DIAL_MS, undefined, { ref: false })]),
    interfacesOf(),
    mdnsEnabled ? mdnsError() : undefined,
    isRunning ? [] : Promise.all(config.listen.map(listenFacts)),
    bootstrapPeerFacts(config, log),
  ]);
  const mdns = {
    isEnabled: mdnsEnabled,
    ...(mdnsProblem === undefined ? {} : { failure: mdnsProblem }),
  };
  return {
    isService,
    dataDir,
    missingNode,
    disk,
    interfaces,
    mdns,
    listen,
    entrances: bootstrapPeers,
  };
}

/**
 * Checks the disk's free space and whether it is read-only. A disk that hangs is reported as
 * healthy here, because the daemon's periodic test write detects that case.
 */
async function diskOf(dir: string): Promise<HostFacts['disk']> {
  const look = async (): Promise<HostFacts['disk']> => {
    // A directory that is not set up has no database.
    const { bytes, inodes } = await freeSpace(dataDirPaths(dir).db).catch(() =>
      availableSpace(dir),
    );
    const refusal = await access(dir, constants.W_OK).then(() => '', systemCode);
    return {
      freeBytes: bytes,
      ...(Number.isFinite(inodes) && { freeInodes: inodes }),
      isReadOnly: refusal === 'EROFS',
    };
  };
  const unknown = { freeBytes: Number.MAX_SAFE_INTEGER, isReadOnly: false };
  return Promise.race([look().catch(() => unknown), sleep(DIAL_MS, unknown, { ref: false })]);
}

/** Interface flags; see netdevice(7). */
const FLAGS = { up: 0x1, loopback: 0x8, multicast: 0x1000 } as const;
const LINK_LOCAL = /^(?:fe[89ab]|169\.254\.)/i;

async function interfacesOf(): Promise<readonly InterfaceFacts[]> {
  const all = os.networkInterfaces();
  const names = await namesOf(Object.keys(all));
  const found = await Promise.all(
    names.map(async (name) => {
      const text = await readFile(`/sys/class/net/${name}/flags`, 'utf8').catch(() => '0x1001');
      const flags = Number(text);
      const addresses = (all[name] ?? []).map(({ address }) => address);
      return {
        name,
        isUp: (flags & FLAGS.up) !== 0,
        isLoopback: (flags & FLAGS.loopback) !== 0,
        hasMulticast: (flags & FLAGS.multicast) !== 0,
        addresses: addresses.filter((address) => !LINK_LOCAL.test(address)),
      };
    }),
  );
  return found.flatMap(({ isLoopback, ...facts }) => (isLoopback ? [] : [facts]));
}

/** Adds the interfaces that have no address, which Node does not list. */
async function namesOf(known: readonly string[]): Promise<readonly string[]> {
  const text = await readFile('/proc/self/net/dev', 'utf8').catch(() => '');
  const names = [...text.matchAll(/^\s*([^\s:]+):/gm)].flatMap(([, name]) => name ?? []);
  return [...new Set([...names, ...known])];
}

/**
 * Tries to open the shared mDNS socket on each network interface. Returns an error message only if
 * all attempts fail.
 */
async function mdnsError(): Promise<string | undefined> {
  const links = linksOf(os.networkInterfaces());
  const errors: string[] = [];
  const sockets = links.map(
    (link) =>
      new LinkSocket(link, MDNS_PORT, {
        onPacket: () => {},
        onError: (error) => errors.push(error.message),
      }),
  );
  await sleep(BIND_MS);
  for (const socket of sockets) socket.close();
  return errors.length < links.length ? undefined : errors[0];
}

async function listenFacts(address: string): Promise<ListenFacts> {
  const isMissing = !(await hasAddress(address));
  const takenBy = await findListener(address);
  if (takenBy === undefined) return { address, isMissing };
  const freePort = await freePortAfter(address);
  return { address, isMissing, takenBy, ...(freePort === undefined ? {} : { freePort }) };
}

async function bootstrapPeerFacts(
  { bootstrapNodes, bootstrapFile, dataDir, listen }: Config,
  log: Logger,
): Promise<readonly BootstrapPeerFacts[]> {
  const { peers: bootstrapPeers } = await loadPeers(
    { nodes: bootstrapNodes, file: bootstrapFile },
    { log },
  );
  const invitation = await loadInvitation(dataDirPaths(dataDir)).catch(() => undefined);
  const { addresses = [], members = [] } = invitation ?? {};
  const invited = [...addresses.map(withoutPeer), ...members.flatMap(({ addrs }) => addrs)]
    .filter((addr) => !isOwn(addr, listen))
    .map((addr) => ({ addr }));
  const dialled = async (
    { addr }: Pick<BootstrapPeer, 'addr'>,
    from: BootstrapPeerFacts['from'],
  ): Promise<BootstrapPeerFacts> => ({ ...(await dial(addr, DIAL_MS)), from });
  return Promise.all([
    ...bootstrapPeers.slice(0, MAX_DIALLED).map((peer) => dialled(peer, 'settings')),
    ...invited.slice(0, MAX_DIALLED).map((peer) => dialled(peer, 'invitation')),
  ]);
}

/** The inviter's container bridge can have this host's address, where this daemon would respond. */
function isOwn(addr: string, listen: readonly string[]): boolean {
  const [, family, ip, , port] = addr.split('/');
  const wildcard = `/${family}/${family === 'ip6' ? '::' : '0.0.0.0'}/tcp/${port}`;
  return listen.includes(wildcard) && localAddresses().some((own) => own.ip === ip);
}

const withoutPeer = (addr: string): string => addr.split('/').slice(0, 5).join('/');
