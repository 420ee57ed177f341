/**
 * `bzzz dev` and `bzzz demo` must not depend on their caller. Every environment variable and fixed
 * location that the source reads is classified here, and a new one fails the test until it is.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { savedLoginPath } from '../../src/base/home-shell.ts';
import { TOKEN_VARIABLES } from '../../src/base/token-text.ts';
import {
  daemonEnvironment,
  programEnvironment,
  shellCommands,
} from '../../src/cli/local-cluster/environment.ts';
import { localSockets } from '../../src/client/node/local-sockets.ts';
import { SETTING_LIST } from '../../src/config/config.ts';
import { loadConfig } from '../../src/config/load.ts';
import { findSocket, hasService } from '../../src/node/control-socket/find-socket.ts';

/** Neither the daemons nor the user's program inherit these. */
const HIDDEN = [...SETTING_LIST.map(([, { env }]) => env), ...TOKEN_VARIABLES];
/** Both inherit these. They select no cluster, and any value works. */
const INHERITED = ['PATH', 'HOME', 'XDG_CACHE_HOME', 'no_proxy', 'NO_PROXY'];
/** The cluster sets these for its daemons. */
const REPLACED = ['BZZZ_DATA_DIR', 'TEMPORARY_BZZZ_CLUSTER', 'TMPDIR'];
/** Only the program inherits these, because the user's other tools need them. */
const FOR_THE_PROGRAM = [
  // bzzz moves its own folders in these below the cluster's folder.
  ...['XDG_DATA_HOME', 'XDG_STATE_HOME'],
  // These describe the user and the terminal, and select no cluster.
  ...['DISPLAY', 'WAYLAND_DISPLAY', 'EDITOR', 'VISUAL', 'NO_COLOR', 'SHELL', 'SUDO_USER'],
  ...['SSH_AUTH_SOCK', 'NOTIFY_SOCKET', 'NODE_ENV'],
];

/** The fixed locations, by the reason why they cannot lead a command to the real cluster. */
const LOCATIONS = [
  // `xdgFolder` moves these below the cluster's folder. The other files apply only without a home.
  'src/base/home-shell.ts: .local/share .local/state',
  'src/cli/commands/certificates/revoke-targets.ts: .local/state/bzzz',
  'src/cli/commands/users/connect.ts: .local/state/bzzz',
  'src/config/resolve.ts: .local/share',
  'src/config/settings-host.ts: .local/share/bzzz',
  // `findSocket`, `hasService` and `localSockets` hide the system service.
  'src/node/control-socket/find-socket.ts: /etc/bzzz/config.yaml /etc/group /run/bzzz/control.sock /usr/lib/systemd/system/bzzz.service /var/lib/bzzz',
  'src/client/node/local-sockets.ts: /run/bzzz/control.sock /var/lib/bzzz',
  'src/cli/commands/key-passphrase.ts: /run/bzzz-passphrase-change',
  'src/cli/service/drop-in.ts: /etc/systemd/system/bzzz.service.d/passphrase.conf /run/credentials/bzzz.service',
  'src/cli/service/systemd.ts: /run/bzzz- /run/systemd/system',
  // These belong to no cluster.
  'bin/start.mjs: .cache/bzzz /usr/',
  'src/auth/credentials/ssh-keys.ts: .ssh',
  'src/cli/local-cluster/cluster.ts: /tmp /var/tmp',
  'src/cli/terminal/file-owner.ts: /etc/passwd',
  'src/system/mounts.ts: /etc/fstab',
  // Help texts only mention these.
  'src/base/warning-causes.ts: /etc/fstab',
  'src/cli/commands/dev.ts: /tmp /var/tmp',
];

const root = resolve(import.meta.dirname, '../..');
const sources = [
  'bin/start.mjs',
  ...readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `src/${name}`),
].map((file) => ({
  file,
  code: readFileSync(join(root, file), 'utf8').replace(/^\s*\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, ''),
}));

/** Finds `env.NAME`, `env['NAME']`, `{ NAME } = env`, `read(env, 'NAME')` and `tmpdir()`. */
const variablesIn = (code: string): string[] => [
  ...[...code.matchAll(/env(?:\??\.|\['|, ')([A-Z]\w*|[a-z]+_\w+)/gi)]
    .map(([, name = '']) => name)
    .filter((name) => /^[A-Z\d_]+$|_/.test(name)),
  ...[...code.matchAll(/\{([^{}]*)\}(?: = [\w.]*env\b|: NodeJS\.ProcessEnv)/g)].flatMap(
    ([, names = '']) => names.match(/\b[A-Z][A-Z\d_]+\b/g) ?? [],
  ),
  ...(code.includes('tmpdir()') ? ['TMPDIR'] : []),
];

/** Finds paths in a system directory or the user's home, except for programs and SSH keys in examples. */
const locationsIn = (code: string): string[] =>
  code.match(
    /(?<=['"`}~]\/|['"`])\.(?:local|config|cache|bzzz(?!-))\b[\w/.-]*|(?<=')\.ssh(?=')|(?<=['"`])\/(?:etc|var|run|srv|opt|usr(?!\/(?:local\/)?bin)|tmp|home|root)\b[\w/.-]*|\bhomedir\(|\bcwd\(/g,
  ) ?? [];

describe('the source', () => {
  it('reads only classified variables', () => {
    const found = new Set(sources.flatMap(({ code }) => variablesIn(code)));
    const unset = [...INHERITED, ...REPLACED, ...FOR_THE_PROGRAM];
    expect([...found].filter((name) => ![...HIDDEN, ...unset].includes(name))).toEqual([]);
    expect(unset.filter((name) => !found.has(name))).toEqual([]);
    const sample = "io.env.A; env['B']; const { C1 = '' } = process.env; read(env, 'D'); env.e_f";
    expect(variablesIn(sample).sort()).toEqual(['A', 'B', 'C1', 'D', 'e_f']);
  });

  it('names only classified locations', () => {
    const found = sources.flatMap(({ file, code }) => {
      const all = [...new Set(locationsIn(code))].sort();
      return all.length === 0 ? [] : `${file}: ${all.join(' ')}`;
    });
    expect(found.sort()).toEqual(LOCATIONS.toSorted());
  });
});

describe('a temporary cluster', () => {
  const real = Object.fromEntries(
    [...HIDDEN, ...INHERITED, ...REPLACED, ...FOR_THE_PROGRAM, 'NODE_OPTIONS'].map((name) => [
      name,
      '/real',
    ]),
  );
  const kept = (env: NodeJS.ProcessEnv): string[] =>
    Object.keys(env).filter((name) => env[name]?.endsWith('/real'));

  it('passes on each variable as classified', () => {
    expect(kept(daemonEnvironment(real, '/dev1', '/dev1/node1'))).toEqual(INHERITED);
    expect(kept(programEnvironment(real)).filter((name) => HIDDEN.includes(name))).toEqual([]);
    expect(kept(programEnvironment(real))).toEqual(expect.arrayContaining(FOR_THE_PROGRAM));
    expect(shellCommands(real, {})[0]?.split(' ')).toEqual(expect.arrayContaining(HIDDEN));
    expect(shellCommands({}, {})[0]).toContain('BZZZ_API_URL BZZZ_API_TOKEN');
  });

  it.each([
    [{ HTTP_PROXY: 'http://proxy' }, '127.0.0.1'],
    [{ all_proxy: 'socks5://proxy', NO_PROXY: '.lab' }, '.lab,127.0.0.1'],
    [{ http_proxy: 'http://proxy', no_proxy: '*' }, '*'],
    [{ http_proxy: '' }, undefined],
  ])('is exempt from the proxy in %j', (env, list) => {
    const { no_proxy, NO_PROXY } = programEnvironment(env);
    expect([no_proxy, NO_PROXY]).toEqual([list, list]);
  });

  it.each([
    { HOME: '/home/ada' },
    { HOME: 'relative' },
    { XDG_STATE_HOME: '/../../state', XDG_DATA_HOME: '/../../data' },
  ])('contains the default folders and sockets for %j', async (given) => {
    const env = { ...given, TEMPORARY_BZZZ_CLUSTER: '/nonexistent/dev' };
    const all = { ...env, BZZZ_DATA_DIR: '', BZZZ_CONTROL_SOCKET: '' };
    for (const [name, value] of Object.entries(all)) vi.stubEnv(name, value);
    onTestFinished(() => void vi.unstubAllEnvs());
    const settings = await loadConfig({ env });
    const { path } = await findSocket(settings);
    for (const one of [savedLoginPath(env), settings.config.dataDir, path, ...localSockets()])
      expect(one).toMatch(/^\/nonexistent\/dev\//);
    expect(await hasService()).toBe(false);
  });

  it('keeps the logins of users with different homes apart', () => {
    const path = (HOME: string) => savedLoginPath({ HOME, TEMPORARY_BZZZ_CLUSTER: '/dev1' });
    expect(path('/ada')).not.toBe(path('/bob'));
  });
});
