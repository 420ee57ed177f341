/** `snapshot save` with real daemons, including the failures that must leave a previous file intact. */

import { randomBytes } from 'node:crypto';
import {
  copyFileSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { openSnapshot } from '../../src/backup/snapshot/read.ts';
import { inProcess, type Ran } from '../cli/harness.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, type RunResult, run, until } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';

const FOREIGN = join(import.meta.dirname, '../backup/snapshot/vectors/lab.snap');
let cluster: Cluster;
const at = (name: string): string => join(cluster.home, name);
const saved = (): string[] => readdirSync(cluster.home).filter((name) => name.startsWith('lab.'));

/** `@name` is a file in the cluster's directory. */
function bzzz(
  line: string,
  options: { input?: string | Uint8Array; terminal?: true } = {},
  host = 0,
): Promise<Ran> {
  const { home, env } = cluster.node(host);
  return inProcess(line.replaceAll('@', `${cluster.home}/`).split(' '), { home, env, ...options });
}

async function succeed(...args: Parameters<typeof bzzz>): Promise<Ran> {
  const ran = await bzzz(...args);
  expect(ran.code, ran.stderr).toBe(0);
  return ran;
}

function saveToStdout(redirection: string): Promise<RunResult> {
  const { program, env } = cluster.founder;
  const script = `set -o pipefail; "$0" snapshot save - ${redirection}`;
  return run('bash', ['-c', script, program], { env, cwd: cluster.home });
}

async function recordedAt(): Promise<string | undefined> {
  const key = JSON.parse((await succeed('key show release --json')).stdout);
  return key.redundancy?.snapshot?.createdAt;
}

beforeAll(async () => {
  // An automatic snapshot would be recorded too, at an unknown time.
  cluster = await Cluster.start(3, { BZZZ_SNAPSHOT_DIR: 'off' });
  await succeed('key create release --threshold 2 --parties 3');
  await succeed('put large.bin -', { input: randomBytes(1_000_000) });
});
afterAll(() => cluster?.stop());

it('says how to set recovery keys, and writes nothing without them', async () => {
  const { code, stderr } = await bzzz('snapshot save @lab.snap');
  expect([code, saved()]).toEqual([8, []]);
  expect(stderr).toMatch(/without recovery keys.*recovery keygen.*recovery set/s);
});

it('fails and records nothing if the reader closes the pipe', async () => {
  await protect(cluster);
  const { code, stderr } = await saveToStdout('| head -c 1000');
  expect(stderr).toContain('cannot write the snapshot to standard output');
  expect([code, await recordedAt()]).toEqual([1, undefined]);
});

it('saves, records and audits a snapshot that every recovery key opens', async () => {
  const { stderr } = await succeed('snapshot save @lab.snap', { terminal: true });
  expect(stderr).toContain('saving snapshot: ');
  expect(statSync(at('lab.snap')).mode & 0o777).toBe(0o600);
  const { stdout } = await succeed(
    'snapshot verify @lab.snap -i @n1.key -i @n2.key -i @n3.key --json',
  );
  const report = JSON.parse(stdout);
  expect(report).toMatchObject({ valid: true, warnings: [], files: { bytes: 1_000_000 } });
  expect(report.opened).toMatchObject(Array(3).fill({ shares: 1, hostSeal: true }));
  expect(await recordedAt()).toBe(report.createdAt);
  const audited = new RegExp(`snapshot\\.make.*${report.digest}`);
  await until(
    'the audit events',
    async () => audited.test(JSON.stringify(await cluster.founder.get('/v1/audit'))),
    30_000,
  );
});

it.each(['| cat > piped.snap', '> piped.snap'])('writes to stdout with %s', async (redirection) => {
  expect(await saveToStdout(redirection)).toMatchObject({ code: 0, stderr: '' });
  const { createdAtMs } = (await openSnapshot(at('piped.snap'))).manifest;
  expect(await recordedAt()).toBe(new Date(createdAtMs).toISOString());
});

it('replaces the target of a symbolic link', async () => {
  symlinkSync(at('lab.snap'), at('link'));
  const { digest } = JSON.parse((await succeed('snapshot save @link --json')).stdout);
  expect(lstatSync(at('link')).isSymbolicLink()).toBe(true);
  expect((await openSnapshot(at('lab.snap'))).manifest.digest).toBe(digest);
});

it('overwrites nothing but a snapshot of this cluster', async () => {
  copyFileSync(FOREIGN, at('foreign.snap'));
  for (const [name, why] of Object.entries({
    'foreign.snap': 'another cluster',
    'n1.key': 'not a snapshot',
  })) {
    const before = readFileSync(at(name));
    expect(await bzzz(`snapshot save @${name}`)).toMatchObject({
      code: 8,
      stderr: expect.stringContaining(why),
    });
    expect(readFileSync(at(name)).equals(before)).toBe(true);
  }
});

it.skipIf(whyNoDisk() !== undefined)('changes nothing on a full disk', async () => {
  mkdirSync(at('disk'));
  mountDisk(at('disk'), 'size=1500k');
  onTestFinished(() => unmountDisk(at('disk')));
  copyFileSync(at('lab.snap'), at('disk/lab.snap'));
  const before = await recordedAt();
  const full = { code: 1, stderr: expect.stringContaining('not enough disk space') };
  expect(await bzzz('snapshot save @disk/lab.snap')).toMatchObject(full);
  expect(readdirSync(at('disk'))).toEqual(['lab.snap']);
  expect(readFileSync(at('disk/lab.snap')).equals(readFileSync(at('lab.snap')))).toBe(true);
  expect(await saveToStdout('> disk/piped')).toMatchObject(full);
  expect(await recordedAt()).toBe(before);
});

it("signs offline with one backup and another holder's recovery key", async () => {
  writeFileSync(at('pass'), 'correct horse battery', { mode: 0o600 });
  await backUp(cluster.founder, at('n1.backup'), at('pass'));
  await succeed('offline sign release --from @n1.backup --passphrase-file @pass -i @n2.key -', {
    input: 'hello',
  });
  const mixed = await bzzz(
    'offline sign release --from @lab.snap --from @foreign.snap -i @n1.key -i @n2.key -',
    { input: 'hello' },
  );
  expect(mixed).toMatchObject({ code: 8, stderr: expect.stringContaining('different clusters') });
});

it("gives `key recover` only this host's shares of this cluster", async () => {
  const recover = 'key recover release --participants n1,n2 --from';
  expect((await bzzz(`${recover} @lab.snap -i @n2.key`)).stderr).toContain('key of another host');
  expect((await bzzz(`${recover} @foreign.snap -i @n1.key`)).stderr).toContain(
    'of another cluster',
  );
});

it('covers a host that is offline', async () => {
  await cluster.node(2).kill('SIGTERM');
  await succeed('snapshot save @lab.snap');
  expect((await succeed('snapshot verify @lab.snap -i @n3.key')).stdout).toContain(
    '1 share and the host seal of n3',
  );
});

it('keeps an incomplete snapshot beside the previous one, and does not record it', async () => {
  await cluster.add();
  await cluster.meshed();
  // n1 lists n4, but n4 has no list, and so does not seal its share.
  writeFileSync(at('n4.txt'), (await succeed('recovery keygen n4 --out @n4.key')).stdout);
  await succeed('recovery add @n4.txt');
  await succeed('key create unlisted --threshold 2 --participants n1,n4');
  const [before, recorded] = [readFileSync(at('lab.snap')), await recordedAt()];
  const incomplete = { code: 5, stderr: expect.stringMatching(/incomplete.*key unlisted.*n4/s) };
  for (let i = 0; i < 2; i++)
    expect(await bzzz('snapshot save @lab.snap')).toMatchObject(incomplete);
  expect(saved()).toEqual(['lab.snap', 'lab.snap.incomplete', 'lab.snap.incomplete-2']);
  expect(readFileSync(at('lab.snap')).equals(before)).toBe(true);
  expect(await bzzz('snapshot verify @lab.snap.incomplete')).toMatchObject(incomplete);
  const { digest } = (await openSnapshot(at('lab.snap.incomplete'))).manifest;
  await expect(cluster.founder.post('/v1/snapshot/kept', { digest })).rejects.toThrow('no record');
  expect(await recordedAt()).toBe(recorded);
  await succeed('offline sign release --from @lab.snap.incomplete -i @n1.key -i @n3.key -', {
    input: 'hello',
  });
});

it('supplies the shares in a snapshot to `key recover`', async () => {
  const participants = cluster.nodes.slice(0, 2);
  const ids = participants.map(({ peerId }) => peerId).join(',');
  const recoveries = participants.map(async ({ name }, i) => {
    await succeed(`recovery unlock -i @${name}.key`, {}, i);
    const options = `--participants ${ids} --from @lab.snap -i @${name}.key --yes release`;
    const { code, stderr } = await bzzz(`key recover release ${options}`, {}, i);
    expect(stderr).not.toContain('has no share');
    return code;
  });
  // The first host to consent exits with 6.
  expect((await Promise.all(recoveries)).sort().join()).toMatch(/^0,[06]$/);
});
