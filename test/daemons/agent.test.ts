/** The ssh-agent: ssh, ssh-keygen and git sign with cluster keys, as described in docs/how-to/ssh-login.md. */

import { spawn } from 'node:child_process';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { bzzzPath, type Cluster, type RunResult, run, until } from '../support/cluster.ts';
import { whileFrozen } from '../support/frozen.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { lacksParamiko, lacksSsh, Sshd } from '../support/sshd.ts';

interface AgentDocument {
  readonly socket: string;
  readonly keys: readonly { readonly name: string; readonly fingerprint: string }[];
}

describe.skipIf(lacksSsh())('the ssh-agent with standard tools', () => {
  let cluster: Cluster;
  /** The home directory of the user who runs the commands. */
  let home: string;
  let env: NodeJS.ProcessEnv;
  let socket: string;
  let sshd: Sshd;

  const file = (name: string): string => join(home, name);
  const tried = (program: string, ...args: readonly string[]): Promise<RunResult> =>
    run(program, args, { cwd: home, env });
  /**
   * Runs a program and returns its output.
   * @throws if the program fails.
   */
  const done = async (program: string, ...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await tried(program, ...args);
    if (code !== 0) throw new Error(`${program} ${args.join(' ')}: ${code}\n${stderr}${stdout}`);
    return stdout;
  };
  const type = (lines: string): Promise<string> => done('sh', '-ec', lines);
  const refusals = (): Promise<string> => done('bzzz', 'events', '--kind', 'agent.');

  async function makeKey(name: string, ...rules: readonly string[]): Promise<void> {
    const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
    const requestArgs = ['--threshold', '2', '--parties', '3', '--participants', participants];
    await cluster.founder.json(['key', 'create', name, ...requestArgs, ...rules]);
    await type(`bzzz key export ${name} --format ssh --out ${name}.pub`);
  }

  beforeAll(async () => {
    cluster = await sharedCluster();
    home = mkdtempSync(join(cluster.home, 'agent-'));
    mkdirSync(file('.ssh'));
    env = {
      ...cluster.founder.env,
      HOME: home,
      SHELL: '/bin/sh',
      PATH: `${dirname(bzzzPath)}:${process.env.PATH}`,
      GIT_EDITOR: 'echo Fix the lock >',
    };
    expect(await type(steps('ssh:begin'))).toMatch(/^256 SHA256:\S+ desk \(ED25519\)$/m);
    const ada = readFileSync(file('.ssh/authorized_keys'), 'utf8');
    sshd = await Sshd.start(ada, ada);
    writeFileSync(file('signers'), `ada@lab ${ada}`);
    writeFileSync(file('note'), 'hello\n');
    ({ socket } = await cluster.founder.json<AgentDocument>(['agent']));
    env = { ...env, SSH_AUTH_SOCK: socket };
  });
  afterAll(() => {
    sshd?.stop();
    if (home !== undefined) rmSync(home, { recursive: true, force: true });
  });

  it('ssh-add lists the same keys as `bzzz agent`, and cannot change them', async () => {
    const { keys } = await cluster.founder.json<AgentDocument>(['agent']);
    const lines = keys.map(({ name, fingerprint }) => `256 ${fingerprint} ${name} (ED25519)\n`);
    expect(await done('ssh-add', '-l')).toBe(lines.join(''));
    await done('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', 'own');
    writeFileSync(file('ada.pub'), await done('ssh-add', '-L'));
    for (const args of [['-D'], ['-d', 'ada.pub'], ['own'], ['-T', 'ada.pub']]) {
      expect((await tried('ssh-add', ...args)).code, args.join(' ')).toBe(1);
    }
    expect(await refusals()).toContain('to remove all keys');
    expect(await done('ssh-add', '-l')).toBe(lines.join(''));
    rmSync(file('ada.pub'));
  });

  it('ssh logs in', async () => {
    expect(await sshd.login(socket, 'echo in')).toMatchObject({ code: 0, stdout: 'in\n' });
  });

  it("ssh is refused if the key's rules allow only another user", async () => {
    await makeKey('eve', '--allow', 'ssh-login:user=nobody');
    sshd.letIn(readFileSync(file('eve.pub'), 'utf8'));
    const only = ['-o', 'IdentitiesOnly=yes', '-o', `IdentityFile=${file('eve.pub')}`];
    const refused = await sshd.login(socket, 'true', ...only);
    expect(refused.stderr).toContain('agent refused operation');
    expect(refused.code).toBe(255);
    expect(await refusals()).toContain(`does not allow user ${sshd.user} (allowed: nobody)`);
  });

  it('git signs commits and tags, and verifies them', async () => {
    await type('git init -q; git add note; git config --global user.name Ada');
    await type('git config --global user.email ada@lab');
    await type(`git config --global gpg.ssh.allowedSignersFile ${file('signers')}`);
    await type(`
      bzzz key export desk --format ssh --out ~/.ssh/desk.pub
      git config --global gpg.format ssh
      git config --global user.signingKey ~/.ssh/desk.pub
      git commit -S`);
    await type('git verify-commit HEAD; git tag -s -m First v1; git verify-tag v1');
  });

  it('git with `bzzz-git` sends the author and subject along', async () => {
    await makeKey('hopper', '--allow', 'ssh-sig:namespace=git');
    appendFileSync(file('signers'), `ada@lab ${readFileSync(file('hopper.pub'), 'utf8')}`);
    await type(steps('ssh:text'));
    const commit = 'git commit -q -S --allow-empty -m "Open the gate"';
    // Run it on a terminal, as a user would.
    const typed = `git config --global user.signingKey ${file('hopper.pub')}; ${commit}`;
    await done('script', '-qfec', typed, file('seen'));
    await until('the commit is audited', async () =>
      (await done('bzzz', 'audit', '--key', 'hopper', '--json')).includes(
        'git commit by Ada: Open the gate',
      ),
    );
    await type('git verify-commit HEAD');
    // Keys that do not belong to the cluster are passed to ssh-keygen.
    await type(`git config --global user.signingKey ${file('own')}; ${commit}`);
    expect(await done('git', 'log', '-1', '--format=%GK')).toMatch(/^SHA256:/);
  });

  it('ssh-keygen signs files, and verifies them', async () => {
    await type('ssh-keygen -Y sign -n file -f .ssh/desk.pub note');
    const verify = 'ssh-keygen -Y verify -f signers -I ada@lab -n file -s note.sig';
    await type(`${verify} < note`);
    await expect(type(`echo other | ${verify}`)).rejects.toThrow('incorrect signature');
  });

  it('ssh-keygen issues a certificate that a server trusting the key accepts', async () => {
    await type("ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519");
    await type(`
      bzzz key export desk --format ssh --out desk.pub
      ssh-keygen -Us desk.pub -I guest -n ${sshd.user} -V +8h ~/.ssh/id_ed25519.pub`);
    const options = ['-o', `IdentityFile=${file('.ssh/id_ed25519')}`];
    expect(await sshd.login('none', 'echo in', ...options)).toMatchObject({ code: 0 });
    rmSync(file('.ssh/id_ed25519-cert.pub'));
    expect((await sshd.login('none', 'echo in', ...options)).code).toBe(255);
  });

  it.skipIf(lacksParamiko())('Paramiko skips keys that refuse to sign, and logs in', async () => {
    // The older key `eve`, which is for another user, is listed before this one.
    await makeKey('adam', '--allow', `ssh-login:user=${sshd.user}`);
    const adam = readFileSync(file('adam.pub'), 'utf8');
    const server = await Sshd.start(adam);
    try {
      expect(await done('ssh-add', '-l')).toMatch(/ desk .* eve .* adam .* hopper /s);
      expect(await server.paramikoLogin(env)).toMatchObject({ code: 0, stdout: 'in\n' });
      expect(await server.paramikoLogin(env, adam)).toMatchObject({ code: 0, stdout: 'in\n' });
      // With no usable key in the agent, it reaches the key file in ~/.ssh.
      await done('bzzz', 'key', 'stop', 'adam');
      writeFileSync(join(server.dir, 'authorized'), readFileSync(file('.ssh/id_ed25519.pub')));
      expect(await server.paramikoLogin(env)).toMatchObject({ code: 0, stdout: 'in\n' });
    } finally {
      server.stop();
    }
  });

  it('a forwarded agent can log in to another server, but signs nothing else', async () => {
    const there = `${sshd.options('SSH_AUTH_SOCK').join(' ')} ${sshd.user}@127.0.0.1`;
    const far = await sshd.login(socket, `ssh ${there} echo far`, '-A');
    expect(far).toMatchObject({ code: 0, stdout: 'far\n' });
    const sign = `ssh-keygen -Y sign -n file -f ${file('.ssh/desk.pub')} < ${file('note')}`;
    const refused = await sshd.login(socket, sign, '-A');
    expect(refused.stderr).toContain('agent refused operation');
    expect(refused.code).not.toBe(0);
    expect(await refusals()).toContain('can be used only for logins');
  });

  it('an interrupted program withdraws its request', async () => {
    await makeKey('grace', '--purpose', 'ssh');
    const args = ['-Y', 'sign', '-n', 'file', '-f', file('grace.pub'), file('signers')];
    const stateOf = async (): Promise<string | undefined> =>
      (await cluster.founder.get<SessionResponse[]>('/v1/sessions')).find(
        ({ kind, key }) => kind === 'sign' && key === 'grace',
      )?.state;
    await whileFrozen([cluster.node(1), cluster.node(2)], async () => {
      const child = spawn('ssh-keygen', args, { env: { ...process.env, ...env }, stdio: 'ignore' });
      await until('the session runs', stateOf);
      child.kill('SIGINT');
      await until('the session is over', async () => (await stateOf()) === 'cancelled');
    });
  });
});
