/**
 * Disaster drills in a cluster that was set up by the production guide. After the first
 * `snapshot restore`, the operator runs only commands that bzzz has printed, including those that
 * copy files.
 */
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { DiagnosisResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';
import {
  HOSTS,
  restoreGuide,
  setUpProduction,
  untilHeldBy,
  untilSettled,
} from '../support/guide-procedures.ts';
import { guide, steps } from '../support/pages.ts';

const WAIT_MS = 90_000;
const DRILL_MS = 900_000;

let machines: Machines;
let [attic, cellar, office] = [] as unknown as [Machine, Machine, Machine];

const statusOf = (node: Machine) => node.get<StatusResponse>('/v1/status');

interface PrintedStep {
  readonly hosts: readonly string[];
  readonly text: string;
  readonly command: string | undefined;
}

const stepsIn = (printed: string): PrintedStep[] =>
  [...printed.matchAll(/^ ?\d+\. (?:on (.+?): )?(.*)\n(?: {6}(.*)\n)?/gm)].map(
    ([, hosts, text = '', command]) => ({ hosts: hosts?.split(/, | and /) ?? [], text, command }),
  );

/** Knows what happened to the machines and what the laptop's files are called, but no command. */
class Operator {
  /** The lines that were run, each with its machine. */
  readonly typed: string[] = [];
  readonly #newHost: string;
  readonly #hasSurvivor: boolean;

  constructor(newHost: string, { hasSurvivor = false } = {}) {
    this.#newHost = newHost;
    this.#hasSurvivor = hasSurvivor;
  }

  /** Takes every step of one printout, without looking again. */
  async followOnce(printed: string): Promise<void> {
    for (const line of stepsIn(printed).flatMap((step) => this.#linesOf(step)))
      await this.#run(line);
  }

  /** Takes the steps that `look` prints on `node`, until it prints none. */
  async follow(node: Machine, look: string): Promise<void> {
    for (;;) {
      let printed = '';
      const next = await until(
        () => `a new step in\n${printed}\nafter\n${this.typed.join('\n')}`,
        async () => {
          printed = await node.sh(look);
          const left = stepsIn(printed);
          return left.length === 0 ? 'done' : this.#firstOpen(left);
        },
        WAIT_MS,
        1_000,
      );
      if (next === 'done') return;
      // The steps replace these warnings.
      expect(printed.match(/^warning .*$/gm)?.join('\n') ?? '').not.toMatch(
        /start (its daemon|their daemons)|key reshare|has no backup|roster approve|only 2 voters/,
      );
      await this.#run(next);
      // From now on, the cluster knows that the host is lost.
      if (next.includes('roster replace')) look = 'bzzz status';
    }
  }

  #firstOpen(left: readonly PrintedStep[]): string | undefined {
    // A step is printed again with other arguments, such as the peer ID for its placeholder.
    const idOf = (line: string): string => /^.*?bzzz \w+(?: [a-z]+\b)?/.exec(line)?.[0] ?? line;
    for (const step of left) {
      if (step.command === undefined || step.command.includes('--dry-run')) return undefined;
      const open = this.#linesOf(step).find((line) => !this.typed.map(idOf).includes(idOf(line)));
      if (open !== undefined) return open;
    }
    return undefined;
  }

  /** Returns a line for each machine of a step, or none if its condition does not hold. */
  #linesOf({ hosts, text, command = '' }: PrintedStep): string[] {
    if ((this.#hasSurvivor ? /if the host was lost/i : /if the host survived/i).test(text))
      return [];
    const values: Readonly<Record<string, string>> = {
      'a trusted machine': 'laptop',
      'the new host': this.#newHost,
      ADMIN: 'ada',
      FILE: 'lab.snap',
      KEY: machines.get(this.#newHost).recoveryKey,
      NAME: this.#newHost,
    };
    const filled = command.replaceAll(/\b[A-Z]+\b/g, (word) => values[word] ?? word);
    return hosts.map((host) => `${values[host] ?? host}$ ${filled}`);
  }

  async #run(line: string): Promise<void> {
    const answer = [
      /roster replace (\S+)/.exec(line)?.[1],
      line.includes('resume') && 'y',
      /roster recover|snapshot restore/.test(line) && 'lab',
      line.includes('key recover') && 'all',
    ].find(Boolean);
    const { failed } = await machines.attempt(line, answer || '');
    // `key recover` exits with 6 until the other participants have consented.
    if (!(answer === 'all' && failed?.code === 6)) expect(failed).toBeUndefined();
    this.typed.push(line);
    const restored = /ssh -t (\w+) .*snapshot restore/.exec(line)?.[1];
    if (restored !== undefined) await machines.get(restored).start();
  }
}

/** Restores `attic`, and returns the command that the restore points to. */
async function restore(): Promise<string> {
  const printed = await machines.follow(guide('restore:check') + restoreGuide('attic'));
  await attic.start();
  return /next: .*`(.*)`/.exec(printed)![1]!;
}

/** Reports the commands, and checks that the hosts hold the key and have nothing left to report. */
async function finish(title: string, { typed }: Operator, hosts: readonly Machine[]) {
  process.stdout.write(`${title}: ${typed.length} commands\n  ${typed.join('\n  ')}\n`);
  for (const node of hosts) {
    let warnings: readonly string[] = [];
    const isQuiet = async () => {
      ({ warnings } = await statusOf(node));
      return warnings.length === 0;
    };
    await until(() => `${node.name} has no warning: ${warnings.join('\n')}`, isQuiet, WAIT_MS, 500);
    const { status, parties, guard } = await node.get<KeyView>('/v1/keys/release');
    expect([status, guard !== undefined]).toEqual(['active', true]);
    expect(parties.map(({ peerId }) => peerId).sort()).toEqual(hosts.map((h) => h.peerId).sort());
  }
  await machines.follow(`laptop$ bzzz sign release --message '${title}'`);
  const commands = typed.filter((line) => line.includes(' bzzz '));
  const restore = commands.findIndex((line) => line.includes('recovery keygen'));
  return { restore, replacement: commands.length - restore };
}

beforeEach(async () => {
  machines = await Machines.start(HOSTS);
  [attic, cellar, office] = [machines.get('attic'), machines.get('cellar'), machines.get('office')];
  await setUpProduction(machines);
}, 300_000);
afterEach(() => machines?.stop());

const save = ({ name }: Machine) => machines.follow(guide('snapshot:save', { cellar: name }));

it('replaces a host with the steps that `status --lost` prints once', async () => {
  await office.wipe();
  const shed = await machines.addHost('shed');
  const operator = new Operator('shed');
  await operator.followOnce(await attic.sh('bzzz status --lost office'));
  await untilHeldBy([attic, cellar, shed], 'release');
  const counts = await finish('one host lost', operator, [attic, cellar, shed]);
  expect(counts).toEqual({ restore: 0, replacement: 6 });
});

it('restores a host that lost its disk, by the guide', async () => {
  await attic.wipe();
  await save(cellar);
  // After a change of its recovery key, a host can need both.
  const twoKeys = guide('restore:host', { '-i -': '-i - -i -' });
  const printed = await machines.follow(guide('restore:check') + twoKeys);
  expect(printed.match(/Paste the recovery key/g)).toHaveLength(2);
  expect(printed).not.toContain('AGE-SECRET-KEY');
  await attic.start();
  await machines.follow('attic$ sudo bzzz resume', 'y');
  // Two hosts approve a demotion.
  const demote = steps('recovery:demote');
  await expect(machines.follow(`cellar$ ${demote}`)).rejects.toThrow('APPROVAL_REQUIRED');
  await machines.follow(`office$ ${demote}`);
  await until('attic knows of its demotion', async () =>
    (await statusOf(attic)).warnings.some((text) => text.includes('elections: restart the daemon')),
  );
  await machines.follow('attic$ sudo systemctl restart bzzz');
  await untilSettled(machines);
  await untilHeldBy(machines.hosts, 'release');
  await expect.poll(async () => (await statusOf(attic)).warnings).toEqual([]);
  await office.kill();
  await machines.follow('laptop$ bzzz sign release --message restored');
});

it(
  'restores two of three destroyed hosts, replaces the third, and then replaces another',
  async () => {
    await save(office);
    await Promise.all(machines.hosts.map((host) => host.wipe()));
    const shed = await machines.addHost('shed');
    const look = await restore();
    const { findings } = await attic.get<DiagnosisResponse>('/v1/doctor');
    expect(findings.map(({ id }) => id)).toEqual(['steps-remain', 'access-suspended']);
    const first = new Operator('shed');
    for (const node of [attic, cellar]) await first.follow(node, look);
    const counts = await finish('all hosts lost', first, [attic, cellar, shed]);
    expect(counts).toEqual({ restore: 3, replacement: 6 });

    await cellar.wipe();
    await cellar.boot();
    const begin = await until(
      'the warning about the offline host',
      async () => /if it is lost, `(.*?)`/.exec(await attic.sh(look))?.[1],
      WAIT_MS,
      1_000,
    );
    expect((await statusOf(attic)).steps).toBeUndefined();
    await expect(attic.sh('bzzz status --lost shed')).rejects.toThrow('shed is online');
    // The new host reuses the name, so the guide says to remove the old one first.
    const remove = 'sudo bzzz roster remove cellar';
    await expect(machines.follow(`attic$ ${remove}`, 'cellar')).rejects.toThrow(
      'APPROVAL_REQUIRED',
    );
    await machines.follow(`shed$ ${remove}`, 'cellar');
    cellar.recoveryKey = 'cellar-2.key';
    const second = new Operator('cellar');
    await second.follow(attic, begin);
    expect(await finish('second replacement', second, [attic, shed, cellar])).toEqual({
      restore: 0,
      replacement: 6,
    });
  },
  DRILL_MS,
);

it(
  'restores one host beside a survivor, and replaces the third',
  async () => {
    await Promise.all([attic, office].map((host) => host.wipe()));
    await save(cellar);
    const shed = await machines.addHost('shed');
    const look = await restore();
    const operator = new Operator('shed', { hasSurvivor: true });
    for (const node of [attic, cellar]) await operator.follow(node, look);
    const counts = await finish('one host survived', operator, [attic, cellar, shed]);
    expect(counts).toEqual({ restore: 4, replacement: 6 });
  },
  DRILL_MS,
);
