/**
 * Builds reproducible Debian packages: `npm run deb -- [--out DIR] [--uncompressed] [--all | amd64 |
 * arm64]`. By default it builds this machine's architecture into build/. `--maintainer 'NAME
 * <ADDRESS>'` sets the maintainer field. Progress goes to stderr and the package paths to stdout.
 *
 * Add a new file to `build`, and assert it in test/cluster/deb.test.ts. A file under /etc also needs
 * an entry in DEBIAN/conffiles.
 * @module
 */
import { execFileSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { buildProgram } from '../../src/cli/run.ts';
import { completionScript } from '../../src/cli/terminal/completion.ts';
import { runMain } from '../program.ts';
import { ageManualPage, gitManualPage, manualPage, revokedManualPage } from './manual.ts';
import {
  bundledPackages,
  type Installed,
  licenceText,
  packagesBelow,
  withoutApacheText,
} from './packages.ts';
import { runtimeFor } from './runtime.ts';
import { settingsFile } from './settings.ts';
import { EPOCH, Stage } from './stage.ts';

/** Maps Debian architectures to npm CPU names. */
const CPUS: Readonly<Record<string, string>> = { amd64: 'x64', arm64: 'arm64' };
const root = resolve(import.meta.dirname, '../..');
const { values: options, positionals: wanted } = parseArgs({
  allowPositionals: true,
  options: {
    help: { type: 'boolean', short: 'h' },
    all: { type: 'boolean', default: false },
    out: { type: 'string', default: join(root, 'build') },
    maintainer: { type: 'string', default: 'bzzz maintainers <root@localhost>' },
    uncompressed: { type: 'boolean', default: false },
  },
});
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const read = (name: string): string => readFileSync(join(root, name), 'utf8');
const PROGRAM = 'usr/lib/bzzz';
const DOCS = 'usr/share/doc/bzzz';

/** Whether a file of an npm package is needed at run time or is a licence. */
function isUsed(path: string, platform: string): boolean {
  const [top, binary] = path.split('/');
  if (top === 'prebuilds' && binary !== undefined && binary !== platform) return false;
  if (['deps', 'test', 'types', 'node_modules'].includes(top ?? '')) return false;
  // These scripts of node-gyp-build only run during `npm install`, and would need a system Node.
  if (['bin.js', 'build-test.js', 'optional.js'].includes(path)) return false;
  if (path === 'CMakeLists.txt') return false;
  return /licen[cs]e/i.test(path) || !/\.(?:md|d\.[cm]?ts|cc?|gyp|h|bare|musl\.node)$/.test(path);
}

/** Adds the program in npm's layout, so that `bin/bzzz` finds its files at the usual paths. */
function addProgram(stage: Stage, cpu: string, scratch: string): void {
  const commands = Object.entries<string>(manifest.bin);
  const files = ['package.json', 'README.md', 'bin/start.mjs', 'dist'];
  for (const name of [...files, ...commands.map(([, file]) => file)]) {
    stage.copy(join(root, name), `${PROGRAM}/${name}`);
  }
  for (const { dir } of packagesBelow(manifest.unbundled, root)) {
    const place = dir.slice(dir.lastIndexOf('node_modules/'));
    stage.copy(dir, `${PROGRAM}/${place}`, (path) => isUsed(path, `linux-${cpu}`));
  }
  const runtime = runtimeFor(cpu, root, scratch);
  for (const name of ['bin/node', 'LICENSE', 'package.json']) {
    stage.copy(join(runtime, name), `${PROGRAM}/node_modules/node-linux-${cpu}/${name}`);
  }
  for (const [name, file] of commands) stage.link(`usr/bin/${name}`, `../lib/bzzz/${file}`);
}

/** Adds the files generated from the program's command and setting definitions. */
async function addGenerated(stage: Stage): Promise<void> {
  const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
  const program = await buildProgram(() => async () => undefined, io);
  const manual = manualPage(program, manifest.version);
  stage.write('usr/share/man/man1/bzzz.1.gz', gzipSync(manual, { level: 9 }));
  const gitManual = gitManualPage(manifest.version);
  stage.write('usr/share/man/man1/bzzz-git.1.gz', gzipSync(gitManual, { level: 9 }));
  const ageManual = ageManualPage(manifest.version);
  stage.write('usr/share/man/man1/age-plugin-bzzz.1.gz', gzipSync(ageManual, { level: 9 }));
  const revokedManual = revokedManualPage(manifest.version);
  stage.write('usr/share/man/man8/bzzz-ssh-revoked.8.gz', gzipSync(revokedManual, { level: 9 }));
  const bash = completionScript(program, 'bash');
  stage.write('usr/share/bash-completion/completions/bzzz', bash);
  const zsh = completionScript(program, 'zsh');
  stage.write('usr/share/zsh/vendor-completions/_bzzz', zsh);
  const fish = completionScript(program, 'fish');
  stage.write('usr/share/fish/vendor_completions.d/bzzz.fish', fish);
  stage.write('etc/bzzz/config.yaml', settingsFile());
}

/** Returns the licences of the program and of all bundled packages. */
function copyright(): string {
  const own = `bzzz ${manifest.version}: ${manifest.license}, at your choice.`;
  const others = [...bundledPackages(root), ...packagesBelow(manifest.unbundled, root)].map(
    (one: Installed) =>
      `${one.name} ${one.version} (${one.license})\n\n${withoutApacheText(licenceText(one))}`,
  );
  const node = `Node.js: see /${PROGRAM}/node_modules/node-linux-*/LICENSE`;
  const parts = [
    own,
    read('LICENSE-MIT'),
    withoutApacheText(read('LICENSE-APACHE')),
    node,
    ...new Set(others),
  ];
  return `${parts.join(`\n\n${'-'.repeat(72)}\n`)}\n`;
}

/** A package without a Debian revision must have its changelog in Debian's format. */
const changelog = (): string => `bzzz (${manifest.version}) unstable; urgency=medium

  * See /${DOCS}/CHANGELOG.md for the changes in each release.

 -- ${options.maintainer}  ${new Date(EPOCH * 1_000).toUTCString().replace('GMT', '+0000')}
`;

function addDocuments(stage: Stage): void {
  stage.write(`${DOCS}/copyright`, copyright());
  stage.write(`${DOCS}/changelog.gz`, gzipSync(changelog(), { level: 9 }));
  for (const name of ['CHANGELOG.md', 'README.md', 'SECURITY.md'])
    stage.write(`${DOCS}/${name}`, read(name));
  stage.copy(join(root, 'docs'), `${DOCS}/docs`);
  for (const guide of globSync('examples/*/README.md', { cwd: root }).sort())
    stage.write(`${DOCS}/${guide}`, read(guide));
  stage.link(`${DOCS}/openapi.json`, '../../../lib/bzzz/dist/openapi.json');
}

/**
 * `procps` provides /bin/kill for the unit's reload, and `passwd` provides useradd for postinst.
 */
const control = (architecture: string, bytes: number): string => `Package: bzzz
Version: ${manifest.version}
Architecture: ${architecture}
Maintainer: ${options.maintainer}
Installed-Size: ${Math.ceil(bytes / 1_024)}
Depends: libc6 (>= 2.28), libstdc++6, libgcc-s1, libatomic1, passwd, procps
Suggests: curl, openssh-client
Section: net
Priority: optional
Description: threshold signing and decryption without a coordinator
 A few hosts on a LAN generate keys together, so that no host holds a full
 private key. They sign and decrypt as long as enough of them are online, and
 any host resolves a signature from its UCXL address. Each host runs one libp2p
 daemon, which has a command line and an HTTP API.
`;

function progress(step: string): void {
  process.stderr.write(`[${process.uptime().toFixed(0).padStart(3)}s] ${step}\n`);
}

/** Returns the Debian architectures to build, each with its npm CPU name. */
function targets(): readonly (readonly [architecture: string, cpu: string])[] {
  const all = Object.entries(CPUS);
  if (options.all) return all;
  return (wanted.length > 0 ? wanted : [process.arch]).map((name) => {
    const target = all.find((names) => names.includes(name));
    if (target === undefined)
      throw new Error(`unsupported architecture ${name}: use amd64 or arm64`);
    return target;
  });
}

/** @returns the path of the package. */
async function build(architecture: string, cpu: string, scratch: string): Promise<string> {
  progress(`${architecture}: collecting files`);
  const stage = new Stage(mkdtempSync(join(scratch, `${architecture}-`)));
  addProgram(stage, cpu, scratch);
  await addGenerated(stage);
  addDocuments(stage);
  stage.write('usr/sbin/bzzz-ssh-revoked', read('packaging/bzzz-ssh-revoked'), 0o755);
  for (const unit of [
    'bzzz.service',
    'bzzz-agent.service',
    'bzzz-ssh-revoked.service',
    'bzzz-ssh-revoked.timer',
  ]) {
    stage.copy(join(root, 'packaging', unit), `usr/lib/systemd/system/${unit}`);
  }
  stage.copy(join(root, 'packaging/sysusers.conf'), 'usr/lib/sysusers.d/bzzz.conf');
  stage.write('DEBIAN/control', control(architecture, stage.bytes()));
  stage.write('DEBIAN/conffiles', '/etc/bzzz/config.yaml\n');
  for (const name of ['preinst', 'postinst', 'prerm', 'postrm']) {
    stage.write(`DEBIAN/${name}`, read(`packaging/${name}`), 0o755);
  }
  stage.normalize();
  mkdirSync(options.out, { recursive: true });
  const file = join(options.out, `bzzz_${manifest.version}_${architecture}.deb`);
  const compression = options.uncompressed ? '-Znone' : '-Zxz';
  progress(
    `${architecture}: ${options.uncompressed ? 'packing' : 'compressing (this takes a few minutes)'}`,
  );
  execFileSync('dpkg-deb', ['--root-owner-group', compression, '--build', stage.dir, file], {
    stdio: ['ignore', 'ignore', 'inherit'],
    // Compress with one thread, because the output depends on the number of threads.
    env: { ...process.env, SOURCE_DATE_EPOCH: `${EPOCH}`, DPKG_DEB_THREADS_MAX: '1' },
  });
  return file;
}

await runMain(import.meta, async () => {
  if (!/^[^<>\n]+ <[^<>@\s]+@[^<>@\s]+>$/.test(options.maintainer)) {
    throw new Error(`--maintainer is "${options.maintainer}", but must be 'NAME <ADDRESS>'`);
  }
  const chosen = targets();
  const scratch = mkdtempSync(join(tmpdir(), 'bzzz-deb-'));
  try {
    progress('bundling the program');
    execFileSync(process.execPath, [join(root, 'scripts/build.mjs')], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    for (const [architecture, cpu] of chosen) {
      process.stdout.write(`${await build(architecture, cpu, scratch)}\n`);
    }
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
});
