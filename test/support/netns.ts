/**
 * A virtual LAN: one network namespace per host, and one for the bridge that connects them. Needs
 * root and iproute2.
 *
 * The interfaces of the machine itself must not change, because other tests run at the same time.
 * Chromium, for example, aborts its connection attempts whenever an address is added or removed.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';

/** Returns why network namespaces are unavailable, or undefined if they work. */
export function lanMissing(): string | undefined {
  if (process.platform !== 'linux') return 'network namespaces exist on Linux only';
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  const probe = `bzzz-probe-${process.pid}`;
  try {
    ip('netns', 'add', probe);
    ip('netns', 'del', probe);
    return undefined;
  } catch (thrown) {
    return `\`ip netns\` does not work here: ${thrown instanceof Error ? thrown.message.split('\n')[0] : thrown}`;
  }
}

function ip(...args: string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'pipe', 'pipe'], cwd: tmpdir() });
}

const BRIDGE = 'br0';
/** The second bridge, to which `split` moves hosts. */
const ISLAND = 'br1';

/** Hosts with addresses from `10.77.0.1` upwards, on one bridge. */
export class Lan {
  readonly #prefix: string;
  readonly #count: number;
  readonly #diverted = new Set<number>();
  #isSplit = false;

  constructor(count: number) {
    this.#prefix = `bz${process.pid}`;
    this.#count = count;
    ip('netns', 'add', this.#switch);
    this.#link('add', BRIDGE, 'type', 'bridge', 'mcast_snooping', '0');
    this.#link('set', BRIDGE, 'up');
    for (let i = 0; i < count; i++) this.#addHost(i);
  }

  /** The namespace of the bridges. */
  get #switch(): string {
    return `${this.#prefix}sw`;
  }

  /** Runs `ip link` in the namespace of the bridges. */
  #link(...args: string[]): void {
    ip('-n', this.#switch, 'link', ...args);
  }

  namespace(i: number): string {
    return `${this.#prefix}n${i}`;
  }

  address(i: number): string {
    return `10.77.0.${i + 1}`;
  }

  #cable(i: number): string {
    return `port${i}`;
  }

  /** Returns the switch's end of a host's cable, and the command that runs a program on the switch. */
  port(i: number): { prefix: readonly string[]; bridge: string; device: string } {
    return {
      prefix: ['ip', 'netns', 'exec', this.#switch],
      bridge: BRIDGE,
      device: this.#cable(i),
    };
  }

  #addHost(i: number): void {
    const ns = this.namespace(i);
    ip('netns', 'add', ns);
    this.#link('add', this.#cable(i), 'type', 'veth', 'peer', 'name', 'eth0', 'netns', ns);
    this.#link('set', this.#cable(i), 'master', BRIDGE, 'up');
    ip('-n', ns, 'link', 'set', 'lo', 'up');
    ip('-n', ns, 'addr', 'add', `${this.address(i)}/24`, 'dev', 'eth0');
    ip('-n', ns, 'link', 'set', 'eth0', 'up');
    // Multicast needs a route. A real LAN host has a default route.
    ip('-n', ns, 'route', 'add', 'default', 'dev', 'eth0');
  }

  /**
   * Gives a host another address on the bridge, and moves its default route to a dead-end second
   * network, like a guest Wi-Fi.
   */
  divert(i: number, address: string): void {
    const ns = this.namespace(i);
    const range = address.includes(':') ? ['64', 'nodad'] : ['24'];
    ip('-n', ns, 'addr', 'flush', 'dev', 'eth0');
    ip('-n', ns, 'addr', 'add', `${address}/${range[0]}`, 'dev', 'eth0', ...range.slice(1));
    if (!this.#diverted.has(i)) {
      ip('-n', ns, 'link', 'add', 'wlan0', 'type', 'veth', 'peer', 'name', 'nowhere');
      ip('-n', ns, 'addr', 'add', `10.200.${i}.2/24`, 'dev', 'wlan0');
      for (const end of ['wlan0', 'nowhere']) ip('-n', ns, 'link', 'set', end, 'up');
    }
    this.#diverted.add(i);
    ip('-n', ns, 'route', 'replace', 'default', 'via', `10.200.${i}.1`, 'dev', 'wlan0');
  }

  /** Changes a host's address on the bridge, as DHCP might. */
  readdress(i: number, address: string): void {
    const ns = this.namespace(i);
    ip('-n', ns, 'addr', 'flush', 'dev', 'eth0');
    ip('-n', ns, 'addr', 'add', `${address}/24`, 'dev', 'eth0');
    ip('-n', ns, 'route', 'replace', 'default', 'dev', 'eth0');
  }

  /** Enables or disables IPv6 on a host. */
  useIpv6(i: number, on: boolean): void {
    const setting = '/proc/sys/net/ipv6/conf/all/disable_ipv6';
    const command = `echo ${on ? 0 : 1} > ${setting}`;
    ip('netns', 'exec', this.namespace(i), 'sh', '-c', command);
  }

  /** Drops packets to a host that are larger than `mtu`, like a tunnel with the wrong MTU. */
  narrow(i: number, mtu: number): void {
    // Turn off segmentation offload, or oversized packets would still get through.
    for (let from = 0; from < this.#count; from++) {
      ip('-n', this.namespace(from), 'link', 'set', 'eth0', 'gso_max_segs', '1');
    }
    this.#link('set', this.#cable(i), 'mtu', String(mtu));
  }

  /** Unplugs a host. */
  cut(i: number): void {
    this.#link('set', this.#cable(i), 'down');
  }

  reconnect(i: number): void {
    this.#link('set', this.#cable(i), 'up');
  }

  /**
   * Partitions the network by moving `hosts` to a second bridge. Packets between the two sides are
   * silently dropped, while every host's own link stays up.
   */
  split(hosts: readonly number[]): void {
    this.#isSplit = true;
    this.#link('add', ISLAND, 'type', 'bridge', 'mcast_snooping', '0');
    this.#link('set', ISLAND, 'up');
    for (const i of hosts) this.#link('set', this.#cable(i), 'master', ISLAND);
  }

  /**
   * Returns a command that host `i` can run in its own namespace to move itself to the second
   * bridge. This cuts its link at an exact step. Call `split([])` first.
   */
  cutCommand(i: number): readonly string[] {
    return ['ip', '-n', this.#switch, 'link', 'set', this.#cable(i), 'master', ISLAND];
  }

  /** Ends the partition, if there is one. */
  heal(): void {
    if (!this.#isSplit) return;
    this.#isSplit = false;
    for (let i = 0; i < this.#count; i++) {
      this.#link('set', this.#cable(i), 'master', BRIDGE);
    }
    this.#link('del', ISLAND);
  }

  /** Returns the launch options that make `Cluster` run a daemon on host `i`. */
  place(i: number): { readonly prefix: readonly string[]; readonly listen: string } {
    return {
      prefix: ['ip', 'netns', 'exec', this.namespace(i)],
      listen: `/ip4/${this.address(i)}/tcp/4750`,
    };
  }

  remove(): void {
    const hosts = Array.from({ length: this.#count }, (_, i) => this.namespace(i));
    for (const namespace of [this.#switch, ...hosts]) {
      if (existsSync(`/run/netns/${namespace}`)) ip('netns', 'del', namespace);
    }
  }
}
