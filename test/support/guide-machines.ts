/**
 * Follows the guides as a person does, on machines that share no files. Each line runs on the machine
 * that its prompt names, on a terminal. Files move only with `scp` and `ssh`.
 *
 * @example
 * const machines = await Machines.start(['attic', 'cellar', 'office']);
 * machines.get('attic').intercept = (command, run) => run(command.replace('ada.pub', 'eve.pub'));
 * const { failed } = await machines.attempt(guide('production:keygen') + guide('production:init'));
 */
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { shellQuote } from '../../src/base/shell-quote.ts';
import { bzzzPath, run, TestNode, until } from './cluster.ts';
import { freePort } from './free-port.ts';
import { promptedLines } from './pages.ts';

export interface Outcome {
  readonly code: number | null;
  /** Standard output and standard error. */
  readonly output: string;
}

export interface Step extends Outcome {
  /** The machine that ran the command. For `ssh HOST COMMAND`, it is the host. */
  readonly machine: string;
  /** The line as it was typed, with its placeholders filled in. */
  readonly line: string;
}

export interface Transcript {
  readonly steps: readonly Step[];
  /** The first command that failed. No later line ran. */
  readonly failed: Step | undefined;
  readonly output: string;
}

/**
 * Takes over a command on its machine. The person sees the outcome that it returns.
 * @param run runs a command in its place. Through `ssh`, the caller's redirections apply to it.
 */
export type Interceptor = (
  command: string,
  run: (command: string) => Promise<Outcome>,
) => Promise<Outcome>;

/** What the person types at a prompt. A function gets the command's output so far. */
export type Answer = string | ((output: string) => string);

/**
 * Stand-ins on every machine's PATH. They reach only the directories next to their own. `sudo` fails
 * where the real one could not ask for a password: through `ssh` without `-t`.
 */
const PROGRAMS = {
  sudo: `[ -z "$NO_TERMINAL" ] || { echo 'sudo: a terminal is required' >&2; exit 1; }
exec "$@"`,
  ssh: `if [ "$1" = -t ]; then shift; setup=; else setup='export NO_TERMINAL=1;'; fi
login=\${0%/*}/$1.login
[ -f "$login" ] || { echo "ssh: unknown host $1" >&2; exit 255; }
shift
if [ -f /dev/stdin ]; then cat | sh "$login" "$setup$*"; else sh "$login" "$setup$*"; fi`,
  scp: `for word; do
  shift
  case $word in
    *:/*) word=\${word#*:} ;;
    *:*) word=\${0%/*}/../\${word%%:*}/\${word#*:} ;;
  esac
  set -- "$@" "$word"
done
exec cp "$@"`,
  'patched-bzzz': `exec ${shellQuote(process.execPath)} --disable-proto=delete \
    ${shellQuote(join(import.meta.dirname, 'patched-daemon.ts'))} "$@"`,
};

const PROMPT = /(?:confirm[^\n]*:|press Enter:|recovery key:|\?|\[y\/n\]:?) $/i;

/** Runs a shell command on a pseudo-terminal, and answers its prompts. */
function onTerminal(command: string, answer: Answer): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, SHELL: '/bin/sh' };
    const child = spawn('script', ['-qec', command, '/dev/null'], { env });
    let raw = '';
    const output = (): string => stripVTControlCharacters(raw).replaceAll(/\r+\n?/g, '\n');
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        raw += text;
        if (!PROMPT.test(output())) return;
        child.stdin.write(`${typeof answer === 'string' ? answer : answer(output())}\n`);
      });
    }
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, output: output() }));
  });
}

/** A host, which runs the daemon as the systemd service does. */
export class Machine extends TestNode {
  override options: readonly string[] = ['--wait'];
  /** Applies to the lines that {@link Machines} follows, but not to {@link sh}. */
  intercept: Interceptor | undefined;
  /** The laptop's file that the person pastes when bzzz asks for a recovery key here. */
  recoveryKey = `${this.name}.key`;

  /** The script that runs a shell command in this machine's directory and environment. */
  get login(): string {
    return join(this.home, `../bin/${this.name}.login`);
  }

  override setEnv(env: NodeJS.ProcessEnv): void {
    super.setEnv(env);
    const { TMPDIR, NODE_COMPILE_CACHE } = process.env;
    const USER = userInfo().username;
    const PATH = [dirname(this.login), dirname(bzzzPath), process.env.PATH].join(':');
    const variables = Object.entries({ PATH, TMPDIR, USER, NODE_COMPILE_CACHE, ...this.env })
      .flatMap(([name, value]) => (value === undefined ? [] : shellQuote(`${name}=${value}`)))
      .join(' ');
    const script = `cd ${shellQuote(this.home)} && exec env -i ${variables} sh -ec "$1"\n`;
    writeFileSync(this.login, script);
  }

  read(file: string): string {
    return readFileSync(join(this.home, file), 'utf8');
  }

  write(file: string, content: string | Uint8Array): void {
    writeFileSync(join(this.home, file), content, { mode: 0o600 });
  }

  /** Runs shell lines. They have a terminal only if there is an answer for its prompts. */
  async attempt(lines: string, answer?: Answer): Promise<Outcome> {
    const args = [this.login, lines];
    if (answer !== undefined) return onTerminal(`sh ${args.map(shellQuote).join(' ')}`, answer);
    const { code, stdout, stderr } = await run('sh', args);
    return { code, output: stdout + stderr };
  }

  /** Like {@link attempt}, but returns the output, and throws it if a line fails. */
  async sh(lines: string, answer?: Answer): Promise<string> {
    const { code, output } = await this.attempt(lines, answer);
    if (code !== 0) throw new Error(`${this.name}$ ${lines} -> ${code}\n${output}`);
    return output;
  }

  /** Starts the service unless it runs, and waits until it answers. */
  async boot(): Promise<void> {
    if (this.running) return;
    this.spawn();
    await until(`the service on ${this.name}`, () => this.get('/v1/status'));
  }

  /**
   * Starts a member's daemon with modified behaviour, until its next start.
   * @param change the patching module, relative to this folder.
   */
  async startPatched(change: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
    this.program = join(dirname(this.login), 'patched-bzzz');
    this.spawn({ CHANGE: join(import.meta.dirname, change), ...env });
    this.program = bzzzPath;
    await this.ready();
  }

  /** Kills the daemon and deletes all files. */
  async wipe(): Promise<void> {
    await this.kill();
    rmSync(this.home, { recursive: true });
    mkdirSync(this.home, { mode: 0o700 });
  }
}

/** A user's machine, which has no daemon and no settings. */
class Laptop extends Machine {
  override get env(): NodeJS.ProcessEnv {
    const unset = ['XDG_STATE_HOME', 'XDG_CONFIG_HOME', 'SSH_AUTH_SOCK'];
    return { ...Object.fromEntries(unset.map((name) => [name, undefined])), HOME: this.home };
  }
}

/** The values that a person copies from a terminal: the command that prints each, and its form. */
const PLACEHOLDERS = {
  INVITATION: { command: /\bbzzz invite\b/, value: /\bbzzz1\w{100,}\S*/ },
  'PEER-ID': { command: /\bbzzz join\b/, value: /(?<=^peer id +)\w+/m },
  LINK: { command: /\bbzzz access link\b/, value: /\bbzzz-link1\.[\w-]+/ },
};

/** Fills in placeholders with the latest values that were printed. `LINK LINK` gets the last two. */
export function fillIn(line: string, history: readonly Pick<Step, 'line' | 'output'>[]): string {
  let filled = line;
  for (const [word, { command, value }] of Object.entries(PLACEHOLDERS)) {
    const places = new RegExp(`(?<=\\s)${word}(?=\\s|$)`, 'g');
    const printed = history
      .filter((step) => command.test(step.line))
      .flatMap(({ output }) => value.exec(output)?.[0] ?? []);
    let next = printed.length - (line.match(places)?.length ?? 0);
    if (next < 0) throw new Error(`no earlier command printed the ${word} for: ${line}`);
    filled = filled.replace(places, () => printed[next++] ?? word);
  }
  return filled;
}

/** Types the placeholders instead of the values, and pastes each value when bzzz asks for it. */
function withPrompts(command: string, answer: Answer): [string, Answer] {
  if (!/^(?:sudo )?bzzz (?:join|login|roster (?:approve|replace))\b/.test(command))
    return [command, answer];
  const values: string[] = [];
  const typed = command.replaceAll(
    /(?<= )(?:(bzzz1)|(bzzz-link1)|12D3KooW)[^\s,]+/g,
    (value, invitation, link) => {
      values.push(value);
      return (invitation && 'INVITATION') ?? (link && 'LINK') ?? 'PEER-ID';
    },
  );
  return [
    typed,
    (output) =>
      output.endsWith('or else press Enter: ')
        ? ''
        : (values.shift() ?? (typeof answer === 'string' ? answer : answer(output))),
  ];
}

/** Splits `ssh [-t] HOST COMMAND` from the redirections and pipes of the local shell. */
const SSH = /^ssh (-t )?([\w-]+) (?:'([^']*)'|([^<>|]*[^<>|\s]))(.*)$/;

export class Machines {
  /** Every line that was followed. */
  readonly history: Step[] = [];
  readonly #root = mkdtempSync(join(tmpdir(), 'bzzz-guide-'));
  readonly #machines = new Map<string, Machine>();
  readonly #env: NodeJS.ProcessEnv;

  private constructor(env: NodeJS.ProcessEnv) {
    this.#env = env;
    mkdirSync(join(this.#root, 'bin'));
    for (const [name, script] of Object.entries(PROGRAMS)) {
      writeFileSync(join(this.#root, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
  }

  /**
   * Creates `laptop` and the hosts, whose services wait for `init` or `join`.
   * @param env settings for every host.
   */
  static async start(hosts: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Machines> {
    const machines = new Machines(env);
    await Promise.all([
      machines.addLaptop('laptop'),
      ...hosts.map((name) => machines.addHost(name)),
    ]);
    return machines;
  }

  /** @param env more settings, such as a `BZZZ_NODE_NAME` that differs from the machine's name. */
  async addHost(name: string, env: NodeJS.ProcessEnv = {}): Promise<Machine> {
    const host = new Machine(name, join(this.#root, name), await freePort(), this.#env);
    await this.#add(host, env).boot();
    return host;
  }

  /** Adds a machine whose only files are an SSH key pair, `~/.ssh/id_ed25519`. */
  async addLaptop(name: string): Promise<Machine> {
    const laptop = this.#add(new Laptop(name, join(this.#root, name), 0, {}), {});
    await laptop.sh("mkdir -m 700 .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519");
    return laptop;
  }

  #add(machine: Machine, env: NodeJS.ProcessEnv): Machine {
    mkdirSync(machine.home, { mode: 0o700 });
    machine.setEnv(env);
    this.#machines.set(machine.name, machine);
    return machine;
  }

  get hosts(): readonly Machine[] {
    return [...this.#machines.values()].filter((machine) => !(machine instanceof Laptop));
  }

  get(name: string): Machine {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw new Error(`there is no machine named ${name}`);
    return machine;
  }

  /**
   * Runs the lines of the form `MACHINE$ COMMAND` in order, until one fails.
   * @param answer the default is an empty line, which declines.
   */
  async attempt(text: string, answer: Answer = ''): Promise<Transcript> {
    const lines = promptedLines(text);
    if (lines.length === 0) throw new Error(`no line names its machine:\n${text}`);
    const steps: Step[] = [];
    for (const { machine, command } of lines) {
      const step = await this.#type(this.get(machine), fillIn(command, this.history), answer);
      steps.push(step);
      this.history.push(step);
      if (step.code !== 0) break;
    }
    const output = steps.map((step) => step.output).join('');
    return { steps, failed: steps.find(({ code }) => code !== 0), output };
  }

  /** Like {@link attempt}, but returns the output, and throws if a line fails. */
  async follow(text: string, answer?: Answer): Promise<string> {
    const { failed, output } = await this.attempt(text, answer);
    if (failed === undefined) return output;
    throw new Error(`${failed.machine}$ ${failed.line} -> ${failed.code}\n${failed.output}`);
  }

  async #type(local: Machine, line: string, given: Answer): Promise<Step> {
    const [, tty, host, quoted, bare, redirections] = SSH.exec(line) ?? [];
    const machine = host === undefined ? local : this.get(host);
    const answer = (output: string): string => {
      if (!output.endsWith('recovery key: '))
        return typeof given === 'string' ? given : given(output);
      return this.get('laptop').read(machine.recoveryKey).trimEnd();
    };
    const execute = async (command: string): Promise<Outcome> => {
      const verb = /^sudo systemctl (start|stop|restart) bzzz$/.exec(command)?.[1];
      if (verb !== undefined) {
        if (verb !== 'start') await machine.kill('SIGTERM');
        if (verb !== 'stop') await machine.boot();
        return { code: 0, output: '' };
      }
      if (host === undefined) return local.attempt(...withPrompts(command, answer));
      const remote = `ssh ${tty ?? ''}${host} ${shellQuote(command)}${redirections}`;
      return local.attempt(remote, tty === undefined ? undefined : answer);
    };
    const command = quoted ?? bare ?? line;
    const { code, output } = await (machine.intercept?.(command, execute) ?? execute(command));
    if (/\bbzzz (?:init|join)\b/.test(command)) {
      machine.peerId = PLACEHOLDERS['PEER-ID'].value.exec(output)?.[0] ?? machine.peerId;
    }
    return { machine: machine.name, line, code, output };
  }

  /** Kills all daemons and deletes their files. */
  async stop(): Promise<void> {
    await Promise.all([...this.#machines.values()].map((machine) => machine.kill()));
    if (process.env.TEST_KEEP === undefined) rmSync(this.#root, { recursive: true, force: true });
  }
}
