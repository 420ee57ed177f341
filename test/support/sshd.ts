/**
 * An OpenSSH server on a loopback port, with its own configuration and keys in a temporary folder.
 * It accepts logins by the user who runs the test.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { connect } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { type RunResult, run, until } from './cluster.ts';
import { freePort } from './free-port.ts';

/** sshd must be run by absolute path, and /usr/sbin is not in every user's PATH. */
const PROGRAM = '/usr/sbin/sshd';
/**
 * The privilege separation directory that sshd needs when run as root. Its service normally creates
 * it.
 */
const PRIVSEP_DIR = '/run/sshd';

/** Whether OpenSSH or git is missing. If so, prints which tests are skipped. */
export function lacksSsh(): boolean {
  const folders = (process.env.PATH ?? '').split(':');
  const isThere = (name: string): boolean => folders.some((dir) => existsSync(join(dir, name)));
  const missing = ['ssh', 'ssh-add', 'ssh-keygen', 'git'].filter((name) => !isThere(name));
  if (!existsSync(PROGRAM)) missing.push(PROGRAM);
  if (missing.length > 0) console.log(`skipped: there is no ${missing.join(', ')} on this machine`);
  return missing.length > 0;
}

/** Debian's packages are installed for this interpreter only. */
const PYTHON = '/usr/bin/python3';

/** Whether Paramiko is missing. If so, prints which tests are skipped. */
export function lacksParamiko(): boolean {
  const find = 'import importlib.util as u; exit(u.find_spec("paramiko") is None)';
  const isMissing = spawnSync(PYTHON, ['-c', find]).status !== 0;
  if (isMissing) console.log('skipped: there is no python3-paramiko on this machine');
  return isMissing;
}

const PARAMIKO_LOGIN = `
import sys, paramiko
port, user, wanted = sys.argv[1:]
client = paramiko.SSHClient()
client.set_missing_host_key_policy(paramiko.AutoAddPolicy())
options = {}
if wanted:
    agent = paramiko.Agent()
    options = dict(allow_agent=False, pkey=next(k for k in agent.get_keys() if k.get_base64() in wanted))
client.connect('127.0.0.1', int(port), user, banner_timeout=60, **options)
print(client.exec_command('echo in')[1].read().decode(), end='')
`;

/** Where to run the server instead of on this machine's loopback interface. */
export interface SshdPlace {
  /** A command prefix, such as `ip netns exec NAME`. */
  readonly prefix: readonly string[];
  readonly address: string;
}

export class Sshd {
  readonly dir = mkdtempSync(join(tmpdir(), 'bzzz-sshd-'));
  readonly user = userInfo().username;
  #port = 0;
  #child: ChildProcess | undefined;

  /** @param authorities the trusted certificate authorities, one public key per line. */
  static async start(authorized: string, authorities = '', place?: SshdPlace): Promise<Sshd> {
    const sshd = new Sshd();
    await sshd.#start(authorized, authorities, place);
    return sshd;
  }

  async #start(authorized: string, authorities: string, place?: SshdPlace): Promise<void> {
    const file = (name: string): string => join(this.dir, name);
    this.#port = await freePort();
    await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', file('host')]);
    writeFileSync(file('authorized'), authorized);
    writeFileSync(file('authorities'), authorities);
    mkdirSync(file('sshd_config.d'));
    mkdirSync(file('bin'));
    const settings = {
      // sshd uses the first value of a setting, so included files override the settings below.
      Include: file('sshd_config.d/*.conf'),
      SetEnv: `PATH=${file('bin')}:/usr/bin:/bin`,
      Subsystem: 'sftp internal-sftp',
      Port: this.#port,
      ListenAddress: place?.address ?? '127.0.0.1',
      HostKey: file('host'),
      PidFile: 'none',
      AuthorizedKeysFile: file('authorized'),
      TrustedUserCAKeys: file('authorities'),
      AuthenticationMethods: 'publickey',
      PermitRootLogin: 'yes',
      UsePAM: 'no',
      // The folder is inside a world-writable directory.
      StrictModes: 'no',
      AllowAgentForwarding: 'yes',
      LogLevel: 'VERBOSE',
    };
    const lines = Object.entries(settings).map(([name, value]) => `${name} ${value}\n`);
    writeFileSync(file('settings'), lines.join(''));
    // The folder is never removed, because the servers of other test files may be using it.
    if (process.getuid?.() === 0) mkdirSync(PRIVSEP_DIR, { recursive: true, mode: 0o755 });
    const args = ['-D', '-f', file('settings'), '-E', file('log')];
    const [command = '', ...rest] = [...(place?.prefix ?? []), PROGRAM, ...args];
    this.#child = spawn(command, rest, { stdio: 'ignore' });
    // Lets a logged-in user run `systemctl reload ssh`.
    const reload = `#!/bin/sh\nkill -HUP ${this.#child.pid}\n`;
    writeFileSync(file('bin/systemctl'), reload, { mode: 0o755 });
    if (place === undefined) await this.listening();
    else await until('sshd listens', () => readFileSync(file('log')).includes('Server listening'));
  }

  /** Resolves when the server accepts connections, after a start or a reload. */
  async listening(): Promise<void> {
    await until('sshd listens', () => this.#isListening());
  }

  #isListening(): Promise<boolean> {
    return new Promise((done) => {
      const socket = connect(this.#port, '127.0.0.1');
      socket.once('error', () => done(false));
      socket.once('data', () => {
        socket.destroy();
        done(true);
      });
    });
  }

  /**
   * Authorizes a key.
   * @param key a public key line.
   */
  letIn(key: string): void {
    appendFileSync(join(this.dir, 'authorized'), key);
  }

  /** Returns `ssh` options that connect to this server and ignore the user's own files. */
  options(agent: string): readonly string[] {
    return [
      ...['-F', 'none', '-p', `${this.#port}`, '-o', `IdentityAgent=${agent}`],
      ...['-o', 'StrictHostKeyChecking=no', '-o', 'UserKnownHostsFile=/dev/null'],
      ...['-o', 'LogLevel=ERROR', '-o', 'BatchMode=yes', '-o', 'IdentityFile=none'],
    ];
  }

  /** Returns an ssh_config entry that gives this server an alias and logs in with one key. */
  settingsFor(name: string, key: string): string {
    const settings = {
      HostName: '127.0.0.1',
      Port: this.#port,
      IdentityFile: key,
      IdentitiesOnly: 'yes',
      StrictHostKeyChecking: 'no',
      UserKnownHostsFile: '/dev/null',
      BatchMode: 'yes',
      LogLevel: 'ERROR',
    };
    const lines = Object.entries(settings).map(([word, value]) => `  ${word} ${value}\n`);
    return `Host ${name}\n${lines.join('')}`;
  }

  /** Logs in with an agent's keys and runs a command. */
  login(agent: string, command: string, ...options: readonly string[]): Promise<RunResult> {
    const destination = `${this.user}@127.0.0.1`;
    return run('ssh', [...this.options(agent), ...options, destination, command]);
  }

  /**
   * Logs in with Paramiko, which prints `in`. It tries the agent's keys, then those in `~/.ssh`.
   * @param key a public key line, to use only that key of the agent.
   */
  paramikoLogin(env: NodeJS.ProcessEnv, key = ''): Promise<RunResult> {
    return run(PYTHON, ['-c', PARAMIKO_LOGIN, `${this.#port}`, this.user, key], { env });
  }

  stop(): void {
    this.#child?.kill();
    rmSync(this.dir, { recursive: true, force: true });
  }
}
