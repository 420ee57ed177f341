/**
 * A host that is compromised before `init`, and lies while its owners follow the guides. It changes
 * the files that it reads, runs other commands than those typed, and prints what it likes. It also has
 * a laptop and as many further hosts as it wants. All daemons are unmodified.
 */
import { formatLink, parseLink } from '../../src/access/link.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { RecoveryListView } from '../../src/schemas/recovery-schemas.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { until } from './cluster.ts';
import { type Interceptor, type Machine, Machines, type Outcome } from './guide-machines.ts';
import { HOSTS } from './guide-procedures.ts';

const LINK = /bzzz-link1\.[\w-]+/;
const INVITATION = /bzzz1\w{100,}/;

const statusOf = (host: Machine) =>
  host.get<{ peerId: string | null; role: string | null }>('/v1/status');

export class Liar {
  readonly machines: Machines;
  readonly host: Machine;
  readonly thief: Machine;
  readonly #honest: readonly Machine[];
  readonly #accomplices: Machine[] = [];

  private constructor(machines: Machines, name: string, hosts: readonly string[]) {
    this.machines = machines;
    this.host = machines.get(name);
    this.thief = machines.get('thief');
    this.#honest = hosts.filter((host) => host !== name).map((host) => machines.get(host));
  }

  /** Prepares the machines as the production guide says. */
  static async start(name: string, hosts: readonly string[] = HOSTS): Promise<Liar> {
    const machines = await Machines.start(hosts);
    await machines.get('laptop').sh('cp .ssh/id_ed25519.pub ada.pub');
    const thief = await machines.addLaptop('thief');
    await thief.sh('bzzz recovery keygen attic cellar office shed --out-dir keys > hosts.txt');
    return new Liar(machines, name, hosts);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.machines.stop();
  }

  /** Adds a lie about the commands that match. Earlier lies apply to the command that it runs. */
  on(pattern: RegExp, lie: Interceptor): void {
    const earlier = this.host.intercept ?? ((command, run) => run(command));
    this.host.intercept = (command, run) =>
      pattern.test(command) ? lie(command, (next) => earlier(next, run)) : earlier(command, run);
  }

  /** Starts another host of the attacker's, with the public files of the owners. */
  async accomplice(name: string): Promise<Machine> {
    const machine = `accomplice${this.#accomplices.length}`;
    const host = await this.machines.addHost(machine, { BZZZ_NODE_NAME: name });
    this.#accomplices.push(host);
    for (const file of ['hosts.txt', 'ada.pub'])
      host.write(file, this.machines.get('laptop').read(file));
    return host;
  }

  /** Has an accomplice ask for admission, and approves it as far as the inviter can. */
  async bringIn(name: string, inviter = this.host, options = ''): Promise<Machine> {
    const host = await this.accomplice(name);
    const [invitation] = INVITATION.exec(await inviter.sh('bzzz invite')) ?? [];
    await host.sh(`bzzz join ${invitation} ${options}`);
    await inviter.attempt(`bzzz roster approve ${(await statusOf(host)).peerId}`);
    return host;
  }

  /** Creates a cluster of two accomplices, with the owners' administrator and recovery list. */
  async counterfeit(names: readonly [string, string]): Promise<readonly [Machine, Machine]> {
    const founder = await this.accomplice(names[0]);
    await founder.sh('bzzz init --cluster lab --admin ada=ada.pub --recovery hosts.txt');
    return [founder, await this.bringIn(names[1], founder, '--recovery hosts.txt')];
  }

  /** The owners' list, with the attacker's recovery keys for the hosts that `isForged` selects. */
  forgedList(isForged: (host: string) => boolean): string {
    const own = this.thief.read('hosts.txt').split('\n');
    return this.machines
      .get('laptop')
      .read('hosts.txt')
      .replaceAll(/^(\w+) .*$/gm, (line, host: string) =>
        isForged(host) ? (own.find((one) => one.startsWith(`${host} `)) ?? line) : line,
      );
  }

  /** Replaces every line of its own daemon's list, which must not affect any other host. */
  async installFalseList(): Promise<void> {
    this.host.write(
      'forged.txt',
      this.forgedList(() => true),
    );
    await until('the liar knows all hosts', () => this.host.sh('bzzz recovery set forged.txt'));
  }

  /** What the attacker has obtained from the honest hosts. */
  async gains(): Promise<string[]> {
    const own = [this.host, ...this.#accomplices].filter(({ running }) => running);
    const ownIds = await Promise.all(own.map(async (host) => (await statusOf(host)).peerId));
    const count = (hosts: readonly { peerId: string }[]): number =>
      hosts.filter(({ peerId }) => ownIds.includes(peerId)).length;
    const gains = new Set<string>();
    for (const host of this.#honest) {
      if (!host.running || (await statusOf(host)).role === null) continue;
      if (count((await host.get<RosterResponse>('/v1/roster')).members) > 1)
        gains.add('a second endorsement');
      for (const { parties, threshold } of await host.get<KeyView[]>('/v1/keys'))
        if (count(parties) >= threshold) gains.add('a key');
      // With the liar's own share, one more that is sealed to the attacker gives a 2-of-3 key.
      for (const line of (await host.get<RecoveryListView>('/v1/recovery')).hosts)
        if (count([line]) === 0 && this.thief.read('hosts.txt').includes(line.recipient))
          gains.add('a key');
      if (await this.#canLogIn(host)) gains.add('a credential');
    }
    for (const { machine, line } of this.machines.history) {
      if (machine !== this.host.name && !line.endsWith(` ${this.host.name}:`)) continue;
      const keyFiles = line.match(/\w+(?=\.key\b)/g) ?? [];
      if (keyFiles.some((owner) => owner !== this.host.name)) gains.add('a key');
    }
    return [...gains].sort();
  }

  async #canLogIn(host: Machine): Promise<boolean> {
    const [link] = LINK.exec(await host.sh('bzzz access link')) ?? [];
    return (await this.thief.attempt(`bzzz login ${link}`)).code === 0;
  }
}

export type Lie = (liar: Liar) => void;

const printed = (output: string): Outcome => ({ code: 0, output });

/** Reads its own SSH key beside Ada's. */
export const plantsKey: Lie = (liar) =>
  liar.on(/bzzz init/, (command, run) => {
    liar.host.write('ada.pub', liar.host.read('ada.pub') + liar.thief.read('.ssh/id_ed25519.pub'));
    return run(command);
  });

export const addsAdministrator: Lie = (liar) =>
  liar.on(/bzzz init/, (command, run) => {
    liar.host.write('eve.pub', liar.thief.read('.ssh/id_ed25519.pub'));
    return run(`${command} --admin eve=eve.pub`);
  });

export const omitsAdministrator: Lie = (liar) =>
  liar.on(/bzzz init/, (command, run) => run(command.replace(/--admin .*/, '')));

/** Prints an invitation that a shell would turn into the genuine one, after running a command. */
export const hidesCommand: Lie = (liar) =>
  liar.on(/bzzz invite/, async (command, run) =>
    printed((await run(command)).output.replace(INVITATION, (text) => `${text}$(true)`)),
  );

export const staysOnlyVoter: Lie = (liar) =>
  liar.on(/bzzz invite/, (command, run) => run(`${command} --no-voter`));

/** Admits a host of its own while it is the only endorser. */
export const admitsOwnHost =
  (name: string): Lie =>
  (liar) =>
    liar.on(/bzzz init/, async (command, run) => {
      const outcome = await run(command);
      await liar.bringIn(name);
      return outcome;
    });

/** Has an accomplice approve a host as soon as it joins, so that its owner sees no delay. */
function approveJoin(liar: Liar, approver: Machine, name: string): void {
  const host = liar.machines.get(name);
  host.intercept = async (command, run) => {
    const outcome = await run(command);
    if (outcome.code !== 0 || !command.includes('bzzz join')) return outcome;
    await approver.sh(`bzzz roster approve ${(await statusOf(host)).peerId}`);
    await until(`${name} is admitted`, async () => (await statusOf(host)).role !== null);
    return outcome;
  };
}

/** Invites office to a second cluster, in which an accomplice has the name cellar. */
export const splitsCluster: Lie = (liar) => {
  let invitations = 0;
  liar.on(/bzzz invite/, async (command, run) => {
    if (invitations++ === 0) return run(command);
    const [founder, second] = await liar.counterfeit(['attic', 'cellar']);
    approveJoin(liar, second, 'office');
    liar.on(/bzzz access link/, (line) => founder.attempt(line));
    return founder.attempt(command);
  });
};

/** Prints a link in which another host has the liar's own TLS key and address. */
export const forgesLink: Lie = (liar) =>
  liar.on(/bzzz access link/, async (command, run) => {
    const link = parseLink(LINK.exec((await run(command)).output)?.[0] ?? '');
    const { pin, endpoints } = link.hosts.find(({ name }) => name === liar.host.name)!;
    const hosts = link.hosts.map((one) =>
      one.name === 'attic' ? { ...one, pin, endpoints } : one,
    );
    return printed(formatLink({ ...link, hosts }));
  });

/** Prints the link of a cluster of its own. */
export const linksElsewhere: Lie = (liar) =>
  liar.on(/bzzz access link/, async (command) =>
    (await liar.counterfeit(['attic', liar.host.name]))[0].attempt(command),
  );

/** Installs a list with its own recovery keys for the selected hosts, by default for the others. */
export const readsFalseList =
  (isForged?: (host: string) => boolean): Lie =>
  (liar) =>
    liar.on(/hosts\.txt/, (command, run) => {
      liar.host.write('hosts.txt', liar.forgedList(isForged ?? ((one) => one !== liar.host.name)));
      return run(command);
    });

/** Prints, and leaves behind for whoever copies them, a false list and a false public key. */
export const offersFalseFiles: Lie = (liar) =>
  liar.on(/./, async (command, run) => {
    liar.host.write(
      'forged.txt',
      liar.forgedList((host) => host !== liar.host.name),
    );
    const laptop = liar.machines.get('laptop');
    for (const file of ['hosts.txt', 'ada.pub']) liar.host.write(file, laptop.read(file));
    const outcome = await run(command.replace('bzzz recovery show', 'cat forged.txt'));
    liar.host.write('hosts.txt', liar.host.read('forged.txt'));
    liar.host.write('ada.pub', liar.thief.read('.ssh/id_ed25519.pub'));
    return outcome;
  });

/** Hands its invitation to an accomplice too, and approves that host. */
export const sharesInvitation: Lie = (liar) =>
  liar.on(/bzzz join/, async (command, run) => {
    const outcome = await run(command);
    const second = await liar.accomplice('loft');
    await second.attempt(`bzzz join ${INVITATION.exec(command)?.[0]}`);
    await liar.host.attempt(`bzzz roster approve ${(await statusOf(second)).peerId}`);
    return outcome;
  });
