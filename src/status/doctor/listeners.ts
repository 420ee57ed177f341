/**
 * Finds the program that listens on a TCP port by reading /proc. On systems other than Linux it
 * finds nothing.
 * @module
 */
import { readdir, readFile, readlink } from 'node:fs/promises';
import { basename } from 'node:path';

const LISTENING = '0A';
const TABLES = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];

interface Listener {
  readonly port: number;
  /** The address in the kernel's hex format, such as `0100007F`. All zeros means any address. */
  readonly host: string;
  /** The socket's inode, which also appears in the links under `/proc/PID/fd`. */
  readonly inode: string;
}

/** Parses the listening sockets from a kernel table such as `/proc/net/tcp`. */
export function listenersIn(table: string): readonly Listener[] {
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state, , , , , , inode = ''] = line.trim().split(/\s+/);
    const [host = '', port = ''] = local.split(':');
    return state === LISTENING ? [{ port: Number.parseInt(port, 16), host, inode }] : [];
  });
}

/** Formats an IPv4 address as in the kernel's table on a little-endian CPU. */
const hexOf = (address: string): string =>
  address
    .split('.')
    .reverse()
    .map((part) => Number(part).toString(16).padStart(2, '0').toUpperCase())
    .join('');

/** Whether a listener would prevent binding to the multiaddr `address`. */
export function conflictsWith({ port, host }: Listener, address: string): boolean {
  const [, kind, wanted = '', , number] = address.split('/');
  if (port !== Number(number)) return false;
  const isFour = host.length === 8;
  // A listener on all IPv6 addresses usually also covers IPv4.
  if (/^0+$/.test(host)) return isFour ? kind === 'ip4' : true;
  // Specific IPv6 addresses are not compared, because they have many textual forms.
  if (kind === 'ip6') return !isFour && wanted === '::';
  return isFour && (wanted === '0.0.0.0' || host === hexOf(wanted));
}

/**
 * Identifies the program that listens on the multiaddr `address`.
 * @returns a text such as `nginx (pid 123)`, `''` if this user may not inspect the program, or
 * undefined if the port is free.
 */
export async function findListener(address: string): Promise<string | undefined> {
  const found = (await allListeners()).find((listener) => conflictsWith(listener, address));
  return found === undefined ? undefined : programOf(found.inode);
}

/** The number of ports to try when looking for a free one. */
const PORTS = 100;

/** Returns the next free port above the one in `address`. */
export async function freePortAfter(address: string): Promise<number | undefined> {
  const [, kind, host, , port] = address.split('/');
  const all = await allListeners();
  const next = Array.from({ length: PORTS }, (_, i) => Number(port) + 1 + i);
  return next.find(
    (candidate) =>
      candidate < 65_536 &&
      !all.some((other) => conflictsWith(other, `/${kind}/${host}/tcp/${candidate}`)),
  );
}

async function allListeners(): Promise<readonly Listener[]> {
  const tables = await Promise.all(TABLES.map((path) => readFile(path, 'utf8').catch(() => '')));
  return tables.flatMap(listenersIn);
}

/**
 * Returns a recognisable name for a process. The kernel names every Node.js process `MainThread`,
 * so for those it uses the script name.
 * @param argv the command line.
 */
export function programName(comm: string, argv: readonly string[]): string {
  const script = argv.slice(1).find((word) => !word.startsWith('-')) ?? '';
  if (script.endsWith('/bin/start.mjs') && argv.includes('daemon')) return 'another bzzz daemon';
  return ['MainThread', 'node'].includes(comm) ? basename(script) || 'node' : comm;
}

async function programOf(inode: string): Promise<string> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  for (const pid of pids) {
    // Only root can see other users' file descriptors, and a process may exit at any time.
    const files = await readdir(`/proc/${pid}/fd`).catch(() => []);
    for (const file of files) {
      const target = await readlink(`/proc/${pid}/fd/${file}`).catch(() => '');
      if (target !== `socket:[${inode}]`) continue;
      const name = await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => 'a program');
      const argv = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
      return `${programName(name.trim(), argv.split('\0'))} (pid ${pid})`;
    }
  }
  return '';
}
