/**
 * Normal operation of three hosts with default settings. At each stage, `health`, `status`,
 * `doctor` and the logs of every host must report the real problems and no false alarms.
 *
 * `TEST_IDLE_SECONDS` sets the length of the first idle stage.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { DiagnosisResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { invitationIn } from '../support/lan-hosts.ts';
import { steps } from '../support/pages.ts';

/** Longer than the longest interval of a leader task. */
const DEFAULT_IDLE_SECONDS = 70;
const IDLE_SECONDS = Number(process.env.TEST_IDLE_SECONDS ?? DEFAULT_IDLE_SECONDS);
/** A stage has settled when this many checks in a row, half a second apart, agree. */
const STABLE_CHECKS = 8;

let cluster: Cluster;
let attic: TestNode;
let cellar: TestNode;
let shed: TestNode;

beforeAll(async () => {
  cluster = await Cluster.start(3);
  [attic, cellar, shed] = [cluster.node(0), cluster.node(1), cluster.node(2)];
});
afterAll(() => cluster?.stop());

/** The problems that a host should report. By default there are none. */
interface ExpectedProblems {
  /** The ids of `doctor`'s findings. */
  readonly findings?: readonly string[];
  /** The warnings of `status`, in their order. */
  readonly warnings?: readonly RegExp[];
  /** The number of rows that `status` prints for them, if some share a remedy. */
  readonly rows?: number;
  /** The components that `health` does not report as healthy. */
  readonly degraded?: readonly string[];
  /** The only new log messages allowed at the levels warn and error. */
  readonly logs?: readonly RegExp[];
}

const running = (): readonly TestNode[] => cluster.nodes.filter((node) => node.running);

async function checkStatus(node: TestNode, expectedProblems: ExpectedProblems): Promise<true> {
  const { warnings, components } = await node.get<StatusResponse>('/v1/status');
  const expected = (expectedProblems.warnings ?? []).map((text) => expect.stringMatching(text));
  expect(warnings, node.name).toEqual(expected);
  const degraded = components.filter(({ status }) => status !== 'healthy');
  expect(
    degraded.map(({ component }) => component),
    JSON.stringify(degraded),
  ).toEqual(expectedProblems.degraded ?? []);
  return true;
}

/** Number of log lines of each host that earlier stages have checked. */
const checked = new Map<TestNode, number>();

function newWarnings(node: TestNode): readonly string[] {
  const lines = readFileSync(node.logFile, 'utf8').split('\n').slice(0, -1);
  const added = lines.slice(checked.get(node) ?? 0);
  checked.set(node, lines.length);
  return added.filter((line) => !/^\{"level":"(info|debug)"/.test(line));
}

/** Runs the three commands and checks their results. @returns a summary of their output. */
async function checkCommands(
  node: TestNode,
  expectedProblems: ExpectedProblems,
): Promise<readonly string[]> {
  const [health, status, doctor] = await Promise.all([
    node.cli(['health']),
    node.cli(['status']),
    node.cli(['doctor', '--json']),
  ]);
  const { findings } = JSON.parse(doctor.stdout) as DiagnosisResponse;
  expect(
    findings.map(({ id }) => id),
    doctor.stdout,
  ).toEqual(expectedProblems.findings ?? []);
  expect([status.code, doctor.code]).toEqual([0, findings.length === 0 ? 0 : 1]);
  const unhealthy = health.stdout.match(/^.*\b(degraded|failed)\b.*$/gm) ?? [];
  const warnings = status.stdout.match(/^warning .*$/gm) ?? [];
  expect([unhealthy.length, warnings.length], health.stdout + status.stdout).toEqual([
    expectedProblems.degraded?.length ?? 0,
    expectedProblems.rows ?? expectedProblems.warnings?.length ?? 0,
  ]);
  return [
    `health (exit ${health.code}): ${unhealthy.join('; ') || 'all healthy'}`,
    ...(warnings.length === 0 ? ['no warning'] : warnings).map((line) => `status: ${line}`),
    `doctor (exit ${doctor.code}): ${findings.map(({ id }) => id).join(', ') || 'nothing found'}`,
  ];
}

/** Waits until all hosts report the expected problems, checks their logs, and prints a summary. */
async function stage(
  name: string,
  expectedOf: (node: TestNode) => ExpectedProblems = () => ({}),
): Promise<void> {
  const settled = async () => {
    // Components may change their state several times in the first seconds after a start.
    for (let look = 0; look < STABLE_CHECKS; look++) {
      if (look > 0) await sleep(500);
      for (const node of running()) await checkStatus(node, expectedOf(node));
    }
    return true;
  };
  await until(name, settled, 120_000, 250);
  const report = [`== ${name}`];
  for (const node of cluster.nodes) {
    const expectedProblems = expectedOf(node);
    // On an overloaded machine, a probe may really time out while the commands run.
    const output = node.running
      ? await until(name, () => checkCommands(node, expectedProblems), 60_000)
      : [];
    const logged = newWarnings(node);
    const untrue = logged.filter(
      (line) => !expectedProblems.logs?.some((allowed) => allowed.test(line)),
    );
    expect.soft(untrue, `the log of ${node.name}`).toEqual([]);
    const lines = [...output, ...logged.map((line) => `log: ${line}`)];
    report.push(...lines.map((line) => `${node.name} ${line.replaceAll(/ +/g, ' ')}`));
  }
  console.log(report.join('\n'));
}

/** Checks that no host reports a problem for the given time. */
async function idle(name: string, seconds: number): Promise<void> {
  const end = performance.now() + 1_000 * seconds;
  while (performance.now() < end) {
    for (const node of running()) await checkStatus(node, {});
    await sleep(3_000);
  }
  await stage(`${name} for ${seconds} s`);
}

const acceptNoBackup = (node: TestNode): Promise<unknown> =>
  node.json(['config', 'set', 'node.ignore_warnings', 'no-backup']);

async function work(node: TestNode, message: string): Promise<void> {
  await node.json(['sign', 'release', '--message', message]);
  await node.json(['put', 'ucxl://shared:notes@lab:handbook/page.md', '-'], message);
}

const NO_BACKUP: ExpectedProblems = { findings: ['no-backup'], warnings: [/has no backup/] };

it(
  'three idle hosts report nothing',
  async () => {
    await stage('init and join');
    await idle('idle', IDLE_SECONDS);
  },
  1_000 * IDLE_SECONDS + 600_000,
);

it('after the first key, each host warns that it has no backup', async () => {
  await attic.json(['key', 'create', 'release', '--threshold', '2', '--parties', '3']);
  await work(attic, 'first');
  await stage('first key', () => NO_BACKUP);
  for (const node of running()) await acceptNoBackup(node);
  await stage('accepted');
});

it('clean restarts leave no warning', async () => {
  for (const node of running()) {
    await node.kill('SIGTERM');
    await node.start();
    await cluster.meshed();
  }
  await work(shed, 'after restarts');
  await stage('rolling restart');
  await Promise.all(running().map((node) => node.kill('SIGTERM')));
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await stage('restart of all hosts');
});

it('a restore causes one warning, which clears after the recommended steps', async () => {
  writeFileSync(join(shed.home, 'pass'), 'five random words are better\n', { mode: 0o600 });
  await backUp(shed, join(shed.home, 'first.backup'), join(shed.home, 'pass'));
  await shed.kill();
  rmSync(shed.dataDir, { recursive: true });
  await stage('disk lost', () => ({
    findings: ['member-away', 'key-no-spare'],
    warnings: [/^n3 is offline or unreachable/, /^key release has no spare holder: bring n3 back/],
    degraded: ['discovery'],
  }));
  await type(shed, 'bzzz restore first.backup --passphrase-file pass');
  await shed.start();
  await acceptNoBackup(shed);
  const restored = (remedy: RegExp) => (node: TestNode) => ({
    findings: ['restored'],
    warnings: [remedy],
    degraded: node === shed ? ['election'] : [],
    logs: node === shed ? [/restored from a backup/] : [],
  });
  await stage('restored', restored(/`bzzz roster demote n3` on two hosts, then restart/));
  // A new leader asks the restored host for jobs, which it does not have.
  const { leader } = await attic.get<StatusResponse>('/v1/status');
  const next = leader?.peerId === attic.peerId ? cellar : attic;
  const transfer = () => attic.post('/v1/leader/transfer', { to: next.peerId });
  await until('the minimum term is over', transfer, 60_000, 1_000);
  await work(attic, 'after the restore');
  await cluster.second(attic, 'demote', shed);
  await type(attic, steps('recovery:demote', { attic: shed.name }));
  await stage('demoted', restored(/elections: restart the daemon on (n3|this host)$/));
  await shed.kill('SIGTERM');
  await shed.start();
  await stage('restarted');
});

it('a replaced host leaves no warning', async () => {
  await shed.kill();
  await cluster.second(attic, 'remove', shed);
  const remove = steps('recovery:remove', { office: shed.name });
  const invitation = invitationIn(await type(attic, remove));
  await stage('removed', () => ({
    findings: ['key-no-spare', 'voters', 'key-holder-removed'],
    warnings: [/no spare holder/, /^the cluster has only 2 voters/, /holders that were removed/],
    rows: 2,
  }));
  const office = await cluster.create();
  await type(office, `INVITATION=${invitation}\n${steps('recovery:join')}`);
  office.spawn();
  await cluster.approve(office);
  office.peerId = (await office.get<StatusResponse>('/v1/status')).peerId;
  await cluster.meshed();
  const replace = steps('recovery:replace', { office: shed.name, shed: office.name });
  await Promise.all([attic, cellar].map((node) => type(node, replace, `${shed.name}\n`)));
  await stage('reshared', (node) => (node === office ? NO_BACKUP : {}));
  await acceptNoBackup(office);
  await work(office, 'after the replacement');
  await stage('replaced');
});

it('three idle hosts with a key report nothing', () =>
  idle('idle with a key', DEFAULT_IDLE_SECONDS));
