/**
 * Finds out which program listens on a TCP port. Linux tells it in files; elsewhere nothing is
 * known.
 * @module
 */
import { readdir, readFile, readlink } from 'node:fs/promises';
import { basename } from 'node:path';

const LISTENING = '0A';
const TABLES = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];

interface Listener {
  readonly port: number;
  /** As in `0100007F`; only zeros for any address. */
  readonly host: string;
  /** What `/proc/PID/fd` calls the socket. */
  readonly inode: string;
}

/** Reads a table of the kernel, such as `/proc/net/tcp`. Pure. */
export function listenersIn(table: string): readonly Listener[] {
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state, , , , , , inode = ''] = line.trim().split(/\s+/);
    const [host = '', port = ''] = local.split(':');
    return state === LISTENING ? [{ port: Number.parseInt(port, 16), host, inode }] : [];
  });
}

/** An IPv4 address as the kernel's table has it, on a processor that stores low bytes first. */
const hexOf = (address: string): string =>
  address
    .split('.')
    .reverse()
    .map((part) => Number(part).toString(16).padStart(2, '0').toUpperCase())
    .join('');

/** Whether a listener keeps others from a multiaddr. Pure. */
export function isInTheWay({ port, host }: Listener, address: string): boolean {
  const [, kind, wanted = '', , number] = address.split('/');
  if (port !== Number(number)) return false;
  const isFour = host.length === 8;
  // One on all IPv6 addresses mostly has those of IPv4 too.
  if (/^0+$/.test(host)) return isFour ? kind === 'ip4' : true;
  // Other IPv6 addresses are not compared: their texts have many forms.
  if (kind === 'ip6') return !isFour && wanted === '::';
  return isFour && (wanted === '0.0.0.0' || host === hexOf(wanted));
}

/**
 * @param address multiaddr.
 * @returns `nginx (pid 123)`; empty for a program that this user may not look at; undefined if the
 * port is free.
 */
export async function whoListens(address: string): Promise<string | undefined> {
  const found = (await allListeners()).find((one) => isInTheWay(one, address));
  return found === undefined ? undefined : programOf(found.inode);
}

/** Ports that are tried for a free one. */
const PORTS = 100;

/** @returns the next port above that of `address` on which nobody listens there. */
export async function freePortAfter(address: string): Promise<number | undefined> {
  const [, kind, host, , port] = address.split('/');
  const all = await allListeners();
  const next = Array.from({ length: PORTS }, (_, i) => Number(port) + 1 + i);
  return next.find(
    (one) => one < 65_536 && !all.some((other) => isInTheWay(other, `/${kind}/${host}/tcp/${one}`)),
  );
}

async function allListeners(): Promise<readonly Listener[]> {
  const tables = await Promise.all(TABLES.map((path) => readFile(path, 'utf8').catch(() => '')));
  return tables.flatMap(listenersIn);
}

/**
 * The name of a program for people. The kernel calls every program of Node.js `MainThread`. Pure.
 * @param words the command line.
 */
export function programName(comm: string, words: readonly string[]): string {
  const script = words.slice(1).find((word) => !word.startsWith('-')) ?? '';
  if (script.endsWith('/bin/start.mjs') && words.includes('daemon')) return 'another bzzz daemon';
  return ['MainThread', 'node'].includes(comm) ? basename(script) || 'node' : comm;
}

async function programOf(inode: string): Promise<string> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  for (const pid of pids) {
    // Only root sees what the programs of others have open, and any may end meanwhile.
    const files = await readdir(`/proc/${pid}/fd`).catch(() => []);
    for (const file of files) {
      const target = await readlink(`/proc/${pid}/fd/${file}`).catch(() => '');
      if (target !== `socket:[${inode}]`) continue;
      const name = await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => 'a program');
      const words = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
      return `${programName(name.trim(), words.split('\0'))} (pid ${pid})`;
    }
  }
  return '';
}
