/**
 * Reads this host's IP addresses, with the routes and flags that rank them. See proc_net(5). The
 * tables are read through `/proc/self`, because the systemd service hides `/proc/net`.
 * @module
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { SocketAddress } from 'node:net';
import os from 'node:os';
import type { LocalAddress } from './address-ranking.ts';

type Table = 'route' | 'ipv6_route' | 'if_inet6';

/** A router's table can have a million rows, and the read blocks the event loop. */
const TABLE_BYTES = 65_536;
/** `IFA_F_TEMPORARY`, `IFA_F_DEPRECATED` and `IFA_F_TENTATIVE`. */
const TRANSIENT = 0x01 | 0x20 | 0x40;

function readTable(name: Table): string {
  let fd: number | undefined;
  try {
    fd = openSync(`/proc/self/net/${name}`, 'r');
    const buffer = Buffer.allocUnsafe(TABLE_BYTES);
    for (let length = 0; ;) {
      const count = readSync(fd, buffer, length, TABLE_BYTES - length, null);
      if (count === 0) return buffer.toString('utf8', 0, length);
      length += count;
    }
  } catch {
    // Only Linux has these tables. The ranking also works without them.
    return '';
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

const ipv6Text = (hex: string): string =>
  new SocketAddress({ family: 'ipv6', address: hex.replace(/.{4}(?!$)/g, '$&:') }).address;

export function localAddresses(
  interfaces: NodeJS.Dict<readonly { readonly address: string }[]> = os.networkInterfaces(),
  read: (table: Table) => string = readTable,
): readonly LocalAddress[] {
  const defaultRoutes = [
    ...read('route').matchAll(/^(\S+)\t0{8}\t(?:\S+\t){5}0{8}\t/gm),
    ...read('ipv6_route').matchAll(/^0{32} 00 .* (\S+)\n/gm),
  ];
  // The kernel lists an unreachable default route on the loopback interface.
  const routed = new Set(defaultRoutes.map(([, device]) => device).filter((one) => one !== 'lo'));
  const transient = new Set(
    [...read('if_inet6').matchAll(/^([0-9a-f]{32}) \S+ \S+ \S+ (\S+) /gm)]
      .filter(([, , flags = '']) => (Number.parseInt(flags, 16) & TRANSIENT) !== 0)
      .map(([, hex = '']) => ipv6Text(hex)),
  );
  return Object.entries(interfaces).flatMap(([label, infos = []]) => {
    // An alias has a label such as `eth0:1`.
    const [device = label] = label.split(':');
    return infos.map(({ address }) => {
      // An IPv6 zone has no meaning on other hosts.
      const [ip = address] = address.split('%');
      return { ip, device, hasDefaultRoute: routed.has(device), isTransient: transient.has(ip) };
    });
  });
}
