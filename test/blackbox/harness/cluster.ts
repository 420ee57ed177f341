/** Sets up a cluster with the commands of the how-to guides. */

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { must, Recorder, RequestError } from '../history.ts';
import { Application } from './application.ts';
import { Disk, type FileSystem } from './disk.ts';
import { type Build, Host } from './host.ts';
import { Network } from './network.ts';
import { waitFor } from './poll.ts';

export interface Roster {
  readonly head: string;
  readonly members: readonly { peerId: string; voter: boolean; since: number }[];
}

/** The most permanent members at any time. */
const MAX_HOSTS = 5;

interface ClusterOptions {
  /** The initial number of hosts. */
  readonly size: number;
  /** Starts the cluster with an administrator. Release 0.7 needs approvals only then. */
  readonly isHardened: boolean;
  readonly build: Build;
  readonly logs: string;
  /** Gives each permanent member its own disk, if namespaces are available. */
  readonly disks: FileSystem | undefined;
  /** Further settings for all machines. */
  readonly env?: Readonly<Record<string, string>>;
}

export class Cluster {
  /** The permanent members, which receive the requests and the faults. */
  readonly hosts: Host[] = [];
  readonly network: Network;
  readonly isHardened: boolean;
  /** The recorder of the current round. */
  recorder = new Recorder();
  /** The build that new machines get. */
  build: Build;
  readonly #options: ClusterOptions;
  readonly #root = mkdtempSync(join(tmpdir(), 'bzzz-bb-'));
  readonly #machines: Host[] = [];
  /** The places in the network that no permanent member has. The longest unused is first. */
  readonly #freePlaces = Array.from({ length: MAX_HOSTS }, (_, i) => i);
  #created = 0;
  #laptop: Promise<Host> | undefined;
  #registration: Promise<void> | undefined;
  /** The administrator's private SSH key. */
  readonly adminKey = join(this.#root, 'ada');

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.isHardened = options.isHardened;
    this.build = options.build;
    // The two extra machines are the guest and the laptop.
    this.network = new Network(MAX_HOSTS + 2);
  }

  async setUp(): Promise<void> {
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', this.adminKey]);
    for (let i = 0; i < this.#options.size; i++) {
      const host = await this.newHost();
      if (i === 0) await this.#initialize(host, 'init', '--cluster', 'lab');
      else await this.join(host, this.hosts[0]!);
      await waitFor(`${host.name} to be ready`, async () => {
        if (i > 1) await this.approve(host, this.hosts[1]!);
        return must(await host.get<{ ready: boolean }>('/v1/status')).ready;
      });
      this.hosts.push(host);
    }
    await waitFor('a leader and all voters', () => this.isHealthy());
  }

  /** Creates a machine for a permanent member. The caller adds it to `hosts` once it is ready. */
  newHost(): Promise<Host> {
    const number = ++this.#created;
    const resolver = number % Math.max(3, this.#options.size) === 0 ? 'dht' : 'hybrid';
    return this.#machine(`h${number}`, this.#freePlaces.shift()!, resolver);
  }

  /** Ends a permanent member's machine for good, and erases its data. */
  async discard(host: Host): Promise<void> {
    await host.stop('SIGKILL');
    host.destroy();
    await rm(host.home, { recursive: true, maxRetries: 10 });
    this.#freePlaces.push(host.place.index);
  }

  /** Creates a machine for a temporary member. Only one can run at a time. */
  guest(name: string): Promise<Host> {
    return this.#machine(name, MAX_HOSTS);
  }

  /** Returns the machine on which the administrator is logged in. The first call enables users. */
  laptop(): Promise<Host> {
    this.#laptop ??= this.#logIn();
    return this.#laptop;
  }

  /** Returns the laptop, once it has the login of an application. The first call creates that user. */
  async applicationHost(): Promise<Host> {
    const laptop = await this.laptop();
    this.#registration ??= Application.register(laptop);
    await this.#registration;
    return laptop;
  }

  async startApplication(): Promise<Application> {
    return Application.start(await this.applicationHost());
  }

  /** Invites a host and starts its daemon, which then asks for admission. */
  async join(host: Host, inviter: Host): Promise<void> {
    const { invitation } = must(await inviter.post<{ invitation: string }>('/v1/invitations', {}));
    await this.#initialize(host, 'join', invitation);
  }

  /** Approves an admission. The caller repeats this until the host is a member. */
  async approve(host: Host, approver: Host): Promise<void> {
    await approver.post('/v1/roster/approve', { change: 'admit', peer: host.peerId });
  }

  nameOf(peerId: string): string {
    return this.#machines.find((host) => host.peerId === peerId)?.name ?? peerId;
  }

  /** The goal that all hosts are ready, connected and voters, with one roster and one leader. */
  async isHealthy(): Promise<boolean> {
    const views = new Set<string>();
    for (const host of this.hosts) {
      const { ready, peers } = must(
        await host.get<{ ready: boolean; peers: number }>('/v1/status'),
      );
      const { head, members } = must(await host.get<Roster>('/v1/roster'));
      const voters = members.filter(({ voter }) => voter).length;
      if (!ready || peers < this.hosts.length - 1 || voters !== this.hosts.length) {
        throw new RequestError(`${host.name} has ${JSON.stringify({ ready, peers, voters })}`);
      }
      views.add(`${head} ${must(await host.get<{ term: number }>('/v1/leader')).term}`);
    }
    return views.size === 1;
  }

  /** Synchronous, so that it can run when the process exits. */
  destroy(): void {
    for (const host of this.#machines) host.destroy();
    this.network.remove();
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 10 });
  }

  async #logIn(): Promise<Host> {
    const { hosts, adminKey } = this;
    const laptop = await this.#machine('laptop', MAX_HOSTS + 1);
    for (const host of this.isHardened ? [] : hosts) {
      must(await host.command('access', 'init', 'ada', '--ssh-key', `${adminKey}.pub`));
    }
    await waitFor('the login', async () => {
      const links: string[] = [];
      for (const host of hosts.slice(-2)) {
        const access = must(await host.get<{ link: string | null; hosts: object[] }>('/v1/access'));
        if (access.link === null || access.hosts.length < hosts.length) return false;
        links.push(access.link);
      }
      must(await laptop.command('login', ...links, '--ssh-key', adminKey));
      return true;
    });
    return laptop;
  }

  async #initialize(host: Host, ...command: string[]): Promise<void> {
    const admin = this.isHardened ? ['--admin', `ada=${this.adminKey}.pub`] : [];
    host.peerId = JSON.parse(must(await host.command(...command, ...admin, '--json'))).peerId;
    host.start();
  }

  async #machine(
    name: string,
    index: number,
    resolver: Host['resolver'] = 'hybrid',
  ): Promise<Host> {
    const { logs, disks, env } = this.#options;
    const home = join(this.#root, name);
    const hasDisk = disks && index < MAX_HOSTS && this.network.limitation === undefined;
    const host = new Host({
      name,
      build: this.build,
      home,
      disk: hasDisk ? await Disk.mount(join(home, 'disk'), disks) : undefined,
      env,
      log: join(logs, `${name}.log`),
      place: await this.network.place(index),
      resolver,
      isClient: index > MAX_HOSTS,
      onCrash: (status) => this.recorder.observe('crash', name, { status }),
    });
    this.#machines.push(host);
    return host;
  }
}
