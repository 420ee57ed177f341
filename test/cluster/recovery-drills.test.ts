/**
 * Disaster drills in a hardened cluster with recovery keys, users and a guarded key. After the first
 * `snapshot restore`, the operator runs only commands that bzzz has printed.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { DiagnosisResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { protect } from '../support/recovery.ts';
import { Users } from '../support/users.ts';

const WAIT_MS = 90_000;
const DRILL_MS = 900_000;

let cluster: Cluster;
let users: Users;
let [attic, cellar, office] = [] as unknown as [TestNode, TestNode, TestNode];

const nameOf = (node: TestNode): string => node.env.BZZZ_NODE_NAME as string;
const statusOf = (node: TestNode) => node.get<StatusResponse>('/v1/status');

async function destroy(node: TestNode): Promise<void> {
  await node.kill();
  rmSync(node.dataDir, { recursive: true });
}

interface PrintedStep {
  readonly hosts: readonly string[];
  readonly text: string;
  readonly command: string | undefined;
}

const stepsIn = (printed: string): PrintedStep[] =>
  [...printed.matchAll(/^ ?\d+\. (?:on (.+?): )?(.*)\n(?: {6}(.*)\n)?/gm)].map(
    ([, hosts, text = '', command]) => ({ hosts: hosts?.split(/, | and /) ?? [], text, command }),
  );

/** Knows what happened to the machines and where the key files are, but no command. */
class Operator {
  readonly typed: string[] = [];
  readonly #values: Record<string, string> = { FILE: 'lab.snap', CLUSTER: 'lab' };
  readonly #taken = new Set<string>();
  readonly #hosts: readonly TestNode[];
  readonly #newHost: TestNode;
  readonly #survivor: TestNode | undefined;

  constructor(hosts: readonly TestNode[], newHost: TestNode, survivor?: TestNode) {
    this.#hosts = [...hosts, newHost];
    this.#newHost = newHost;
    this.#survivor = survivor;
  }

  /** Takes the steps that `look` prints on `node`, until it prints none. */
  async follow(node: TestNode, look: string): Promise<void> {
    for (;;) {
      let printed = '';
      const next = await until(
        () => `a new step in\n${printed}\nafter\n${this.typed.join('\n')}`,
        async () => {
          printed = await type(node, look);
          const steps = stepsIn(printed);
          return steps.length === 0 ? 'done' : this.#firstOpen(steps);
        },
        WAIT_MS,
        1_000,
      );
      if (next === 'done') return;
      // The steps replace these warnings.
      expect(printed.match(/^warning .*$/gm)?.join('\n') ?? '').not.toMatch(
        /start (its daemon|their daemons)|key reshare|has no backup|roster approve|only 2 voters/,
      );
      this.#taken.add(next.id);
      await this.#run(next.machine, next.command);
      // From now on, the cluster knows that the host is lost.
      if (next.command.includes('roster replace')) look = 'bzzz status';
    }
  }

  #firstOpen(steps: readonly PrintedStep[]) {
    for (const { hosts, text, command } of steps) {
      if (command === undefined || command.includes('--dry-run')) return undefined;
      for (const host of hosts) {
        const machine = this.#machine(host);
        const hasSurvived = machine === this.#survivor;
        if (text.includes(hasSurvived ? 'If the host was lost' : 'if the host survived')) continue;
        const id = `${machine.name} ${/bzzz (\w+(?: [a-z]+\b)?)/.exec(command)?.[1]}`;
        if (!this.#taken.has(id)) return { id, machine, command };
      }
    }
    return undefined;
  }

  #machine(host: string): TestNode {
    // It has no daemon any more.
    if (host === 'a trusted machine') return office;
    if (host === 'the new host') return this.#newHost;
    const found = this.#hosts.find((node) => nameOf(node) === host);
    if (found === undefined) throw new Error(`a step names the unknown host ${host}`);
    return found;
  }

  async #run(machine: TestNode, printed: string): Promise<void> {
    const owner = machine === office ? this.#newHost : machine;
    const values = { ...this.#values, NAME: nameOf(owner), KEY: `${owner.name}.key` };
    const command = printed.replace(
      /\b[A-Z][A-Z-]+\b/g,
      (word) => Reflect.get(values, word) ?? word,
    );
    const answer = [
      /roster replace (\S+)/.exec(command)?.[1],
      command.includes('resume') && 'y',
      command.includes('roster recover') && 'lab',
      command.includes('key recover') && 'all',
    ].find(Boolean);
    const output = await type(
      machine,
      `cd ${cluster.home}\n${command}`,
      answer ? `${answer}\n` : undefined,
    );
    this.typed.push(`${nameOf(machine)}$ ${printed}`);
    if (command.includes('snapshot restore')) await machine.start();
    if (command.includes('invite')) this.#values.INVITATION = /^bzzz\w{100,}/m.exec(output)![0];
    if (command.includes('bzzz join'))
      this.#values['PEER-ID'] = machine.peerId = /peer id +(\w+)/.exec(output)![1]!;
  }
}

/** A machine on which the package has just been installed. */
async function install(name?: string): Promise<TestNode> {
  const node = await cluster.create();
  if (name !== undefined) node.setEnv({ BZZZ_NODE_NAME: name });
  node.options = ['--wait'];
  node.spawn();
  await until('the daemon waits', () => statusOf(node));
  return node;
}

/** Restores `attic`, and returns the command that the restore points to. */
async function restore(): Promise<string> {
  const command = 'bzzz snapshot restore lab.snap -i - --hosts n1,n2 --yes lab < n1.key';
  const printed = await type(attic, `cd ${cluster.home}\n${command}`);
  await attic.start();
  return /next: .*`(.*)`/.exec(printed)![1]!;
}

/** Reports the commands, and checks that the hosts hold the key and have nothing left to report. */
async function finish(title: string, { typed }: Operator, hosts: readonly TestNode[]) {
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
  await users.get('dev').json(['sign', 'release', '--message', title]);
  const restore = typed.slice(
    0,
    typed.findIndex((line) => line.includes('recovery show')),
  ).length;
  return { restore, replacement: typed.length - restore };
}

beforeEach(async () => {
  cluster = await Cluster.start(3);
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await protect(cluster);
  await attic.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 });
  users = await Users.init(cluster, { dev: { may: ['sign:release'] } });
  const owners = [attic, cellar];
  await Promise.all(owners.map((node) => node.json(['key', 'rules', 'release', '--guard'])));
  for (const node of owners) await node.json(['harden', '--yes', 'lab']);
  await until('every host is hardened', async () =>
    (await Promise.all(cluster.nodes.map(statusOf))).every(({ hardened }) => hardened),
  );
}, 300_000);
afterEach(() => cluster?.stop());

const save = (node: TestNode) => node.json(['snapshot', 'save', join(cluster.home, 'lab.snap')]);

it(
  'restores two of three destroyed hosts, replaces the third, and then replaces another',
  async () => {
    await save(office);
    await Promise.all(cluster.nodes.map(destroy));
    const shed = await install();
    const look = await restore();
    const { findings } = await attic.get<DiagnosisResponse>('/v1/doctor');
    expect(findings.map(({ id }) => id)).toEqual(['steps-remain', 'access-suspended']);
    const first = new Operator([attic, cellar], shed);
    for (const node of [attic, cellar]) await first.follow(node, look);
    const counts = await finish('all hosts lost', first, [attic, cellar, shed]);
    expect(counts).toEqual({ restore: 3, replacement: 7 });

    await destroy(cellar);
    const namesake = await install('n2');
    const begin = await until(
      'the warning about the offline host',
      async () => /if it is lost, `(.*?)`/.exec(await type(attic, look))?.[1],
      WAIT_MS,
      1_000,
    );
    expect((await statusOf(attic)).steps).toBeUndefined();
    await expect(type(attic, 'bzzz status --lost n4')).rejects.toThrow('n4 is online');
    const second = new Operator([attic, shed], namesake);
    await second.follow(attic, begin);
    expect(await finish('second replacement', second, [attic, shed, namesake])).toEqual({
      restore: 0,
      replacement: 7,
    });
  },
  DRILL_MS,
);

it(
  'restores one host beside a survivor, and replaces the third',
  async () => {
    await Promise.all([attic, office].map(destroy));
    await save(cellar);
    const shed = await install();
    const look = await restore();
    const operator = new Operator([attic, cellar], shed, cellar);
    for (const node of [attic, cellar]) await operator.follow(node, look);
    const counts = await finish('one host survived', operator, [attic, cellar, shed]);
    expect(counts).toEqual({ restore: 4, replacement: 7 });
  },
  DRILL_MS,
);
