/**
 * Runs the fleet example with the packed client while workers and the leader's host are killed, and
 * the code of "Coordinate programs".
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, Cluster, projectRoot, run, until } from '../support/cluster.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { Users } from '../support/users.ts';

const JOBS = 200;

let cluster: Cluster;
let env: NodeJS.ProcessEnv;
let cwd: string;
const children: ChildProcess[] = [];

async function shell(script: string, options = { env, cwd }): Promise<string> {
  const { code, stdout, stderr } = await run('bash', ['-eo', 'pipefail', '-c', script], options);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

/** Runs a script in the background, in a process group of its own. */
function start(script: string) {
  const child = spawn('bash', ['-ec', script], { env, cwd, detached: true });
  const started = { child, stdout: '', stderr: '' };
  child.stdout.on('data', (chunk) => (started.stdout += chunk));
  child.stderr.on('data', (chunk) => (started.stderr += chunk));
  children.push(child);
  return started;
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  process.kill(-child.pid!, 'SIGKILL');
  await once(child, 'close');
}

describe.skipIf(lacks('python3') || lacks('jq') || lacks('curl') || lacks('openssl'))(
  'programs that coordinate',
  () => {
    beforeAll(async () => {
      cluster = await Cluster.start(3);
      const { admin } = await Users.init(cluster);
      const PATH = [dirname(bzzzPath), dirname(process.execPath), process.env.PATH].join(delimiter);
      env = { ...admin.env, PATH };
      cwd = join(admin.home, 'fleet');
      const offline = { npm_config_offline: 'true', npm_config_audit: 'false' };
      await shell(steps('fleet:install'), { env: { ...env, ...offline }, cwd: projectRoot });
      await shell(steps('fleet:setup'));
      await shell('bzzz user add guide --may write --out guide.login');
      env = { ...env, BZZZ_TOKEN_FILE: undefined };
    }, 400_000);
    afterAll(async () => {
      await Promise.all(children.map(kill));
      await cluster?.stop();
    });

    it('the guide works with the library, the command and the HTTP API', async () => {
      let files = 0;
      const saved = (text: string, extension: string): string => {
        const name = `guide-${files++}.${extension}`;
        writeFileSync(join(cwd, name), text);
        return name;
      };
      const command = (text: string): string => `export BZZZ_TOKEN_FILE=guide.login\n${text}`;
      const http = (text: string): string =>
        command(`bzzz agent --api -- bash -e ${saved(steps('coordinate:auth') + text, 'sh')}`);
      const library = (text: string): string => {
        const program = `import { connect, readTokens } from 'bzzz-client';
          const bzzz = connect({ tokens: await readTokens('guide.login'), timeoutMs: 60_000 });
          const migrate = ({ token }) => console.log(token);
          ${text}await bzzz.close();`;
        return `node ${saved(program, 'mjs')}`;
      };

      expect(await shell(library(steps('coordinate:count-library')))).toBe('1\n');
      await shell(command(steps('coordinate:count-command')));
      await shell(http(steps('coordinate:count-http')));
      expect(await shell(command('bzzz get builds'))).toBe('3');

      writeFileSync(join(cwd, 'migrate'), '#!/bin/sh\necho $BZZZ_LOCK_TOKEN\n', { mode: 0o755 });
      const first = Number(await shell(library(steps('coordinate:lock-library'))));
      expect(Number(await shell(command(steps('coordinate:lock-command'))))).toBeGreaterThan(first);
      expect(await shell(http(steps('coordinate:lock-http')))).toMatch(/"ttlMs".*"released":true/s);

      await shell(library(steps('coordinate:beat-library')));
      const watches = [
        start(library(steps('coordinate:watch-library'))),
        start(command(steps('coordinate:watch-command'))),
        start(http(steps('coordinate:watch-http'))),
      ];
      await shell(command(steps('coordinate:beat-command')));
      await until(
        () => `every watch has an event: ${JSON.stringify(watches.map(({ stderr }) => stderr))}`,
        async () => {
          await shell(http(steps('coordinate:beat-http')));
          return watches.every(({ stdout }) => stdout.includes('workers/eve'));
        },
      );
      for (const { child } of watches) await kill(child);
    }, 300_000);

    it("every job commits once, although workers and the leader's host are killed", async () => {
      const [ada = '', bob = '', eve = ''] = steps('fleet:workers').split(' &\n');
      const workers = [ada, bob, eve, ada.replace('ada', 'joe')].map(start);
      const committed = (): string[] =>
        workers.flatMap(({ stdout }) => stdout.match(/^\d+(?= ucxl:)/gm) ?? []);
      const errors = (): string => workers.map(({ stderr }) => stderr).join('');
      const reach = (count: number) =>
        until(
          () => `${count} commits, with ${committed().length} so far\n${errors()}`,
          () => committed().length >= count,
          600_000,
        );
      const bzzz = (args: string) => shell(`bzzz --token-file fleet.login ${args}`);
      const configure = (workMs: number) => bzzz(`put fleet/config - <<< '{"workMs": ${workMs}}'`);
      const submitted = shell(`${steps('fleet:submit')}\nwait $!`);
      await reach(20);

      // Jobs become slow, so that the workers die with a claim, and not between a commit and its line.
      await configure(8_000);
      await until('every worker has slowed down', async () => {
        const before = committed().length;
        await sleep(3_000);
        return committed().length === before;
      });
      for (const { child } of workers.slice(0, 2)) await kill(child);
      await configure(100);
      await reach(committed().length + 10);
      const { peerId } = await cluster.founder.get<{ peerId: string }>('/v1/leader');
      await cluster.nodes.find((node) => node.peerId === peerId)!.kill();
      workers.push(start(ada.replace('ada', 'sue')));
      await Promise.all([submitted, reach(JOBS)]);

      const all = Array.from({ length: JOBS }, (_, i) => i + 1);
      const ascending = (a: number, b: number): number => a - b;
      expect(committed().map(Number).sort(ascending)).toEqual(all);
      const printed = await shell(steps('fleet:results'));
      const results = [...printed.matchAll(/^valid (.*)$/gm)].map(([, json]) => JSON.parse(json!));
      expect(results.sort((a, b) => a.job - b.job).map(({ output }) => output)).toEqual(
        all.map((job) => `JOB-${job}`),
      );
      expect(results.map(({ worker }) => worker)).toContain('eve');
      const { found } = JSON.parse(await bzzz("ls 'fleet/jobs/*/result' --json"));
      expect(found.map(({ version }: { version: number }) => version)).toEqual(all.map(() => 1));
      await until('only the live workers are listed', async () => {
        const names = (await bzzz('ls fleet/workers --quiet')).match(/\w+$/gm);
        return names?.join() === 'eve,joe,sue';
      });
    }, 1_200_000);
  },
);
