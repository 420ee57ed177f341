/**
 * Runs the commands of examples/configuration/README.md and the notebook example of
 * docs/how-to/store-files.md verbatim, on five hosts and a machine without a share.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, type Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const PAGE = 'handbook/oncall.md';
/** Replaces the guide's key name, which another file of the shared cluster uses. */
const KEY = 'tool-release';

let cluster: Cluster;
let n1: TestNode;
let n2: TestNode;
let n3: TestNode;
beforeAll(async () => {
  cluster = await sharedCluster();
  n1 = cluster.node(0);
  n2 = cluster.node(1);
  n3 = cluster.node(2);
});

const program = (path: string, lines: string): void => {
  writeFileSync(path, `#!/bin/sh -e\n${lines}\n`);
  chmodSync(path, 0o755);
};

describe('a shared notebook', () => {
  /** Runs the edit command with `script` as the editor. The script gets the page as `$1`. */
  const edit = (on: TestNode, script: string): Promise<string> => {
    program(join(on.home, 'editor'), script);
    return type(on, `export EDITOR=./editor\n${steps('uses:edit')}`);
  };
  /** Returns a script that changes the page on another host while the editor is open. */
  const meanwhile = (on: TestNode, change: string): string => `
    export BZZZ_DATA_DIR=${on.dataDir}
    if [ ! -e written ]; then
      bzzz get ${PAGE} | sed '${change}' | bzzz put ${PAGE} - > written
    fi`;
  const read = (on: TestNode): Promise<string> => type(on, `bzzz get ${PAGE}`);

  it('is created, is edited on another host, and shows the authors', async () => {
    expect(await edit(n1, "printf '# On call\\nann: pager 1\\n\\nbob: pager 2\\n' > $1")).toMatch(
      /^version +1$/m,
    );
    await edit(n2, 'sed -i s/ann/anna/ $1');
    const output = await type(n3, `set +e\n${steps('uses:changes')}true`);
    expect(output).toMatch(/^\S+Z +2 +n2 +handbook\/oncall.md$/m);
    expect(output).toMatch(/^1 .* n1 .*\n2 .* n2 /m);
    expect(output).toMatch(/^-ann: pager 1\n\+anna: pager 1$/m);
    expect(await type(n3, steps('uses:grep'))).toMatch(/oncall.md:bob: pager 2$/m);
  });

  it('merges concurrent edits', async () => {
    await edit(n1, `sed -i s/anna/ann/ $1${meanwhile(n2, 's/bob/ben/')}`);
    expect(await read(n3)).toBe('# On call\nann: pager 1\n\nben: pager 2\n');
  });

  it('shows conflicting edits of one line, and does not save conflict markers', async () => {
    const both = `if grep -q '^=======$' $1; then cp $1 seen; MORE; else sed -i s/ann/eve/ $1; fi
      ${meanwhile(n2, 's/ann/amy/')}`;
    await type(n1, 'rm written');
    await expect(edit(n1, both.replace('MORE', 'true'))).rejects.toThrow(
      /the text still contains conflict markers[\s\S]*your changes are saved in \S+oncall.md$/m,
    );
    await type(n1, 'rm written');
    const settled = both.replaceAll('/ann/', '/amy/').replace('s/amy/amy/', 's/amy/ada/');
    await edit(n1, settled.replace('MORE', "sed -i '/^[<=>]\\{7\\}/d' $1"));
    expect(readFileSync(join(n1.home, 'seen'), 'utf8')).toMatch(
      /<<<<<<< yours\neve: pager 1\n=======\nada: pager 1\n>>>>>>> version \d+ by n2\n/,
    );
    expect(await read(n3)).toBe('# On call\neve: pager 1\nada: pager 1\n\nben: pager 2\n');
  });

  it('merges edits made during a partition', async () => {
    await type(n3, 'bzzz backend set sync local');
    const write = (change: string): string => `bzzz get ${PAGE} | sed '${change}' > page
      bzzz put ${PAGE} --file page`;
    await type(n3, write('s/ben/bill/'));
    await type(n2, write('/ada/d'));
    await type(n3, 'bzzz backend set sync hybrid');
    await until('both are there', async () =>
      (await type(n1, `bzzz history ${PAGE}`)).includes(' conflict '),
    );
    expect(await edit(n1, 'true')).toMatch(/^merged +version \d+ by n[23], /m);
    expect(await read(n2)).toBe('# On call\neve: pager 1\n\nbill: pager 2\n');
  });
});

describe('configuration that hosts watch', () => {
  let service: ChildProcess | undefined;
  afterAll(() => service?.kill('SIGKILL'));

  /** Starts a unit's service as systemd would, without a shell and with a minimal environment. */
  const start = (on: TestNode): void => {
    const unit = readFileSync(join(on.home, 'follow-site.service'), 'utf8').replaceAll('\\\n', ' ');
    const [command = '', ...args] = /^ExecStart=(.*)$/m.exec(unit)?.[1]?.split(/\s+/) ?? [];
    expect(command).toBe('/usr/bin/bzzz');
    const path = `${join(on.home, 'bin')}:${dirname(bzzzPath)}:${process.env.PATH}`;
    const env = { PATH: path, BZZZ_DATA_DIR: on.dataDir };
    service = spawn(bzzzPath, args, { env, cwd: '/', stdio: 'inherit' });
  };
  const stop = async (): Promise<void> => {
    const ended = service === undefined ? undefined : once(service, 'exit');
    service?.kill('SIGTERM');
    await ended;
  };

  it('is delivered, rejected if invalid, rolled back, and available while its owner is offline', async () => {
    const { home } = n2;
    const bin = join(home, 'bin');
    mkdirSync(bin);
    program(
      join(bin, 'nginx'),
      `cd ${home}
      case "$1" in -t) echo "$(cat site.conf)" >> tested; ! grep -q broken site.conf ;;
      *) cp site.conf live ;; esac`,
    );
    const publish = (text: string): Promise<string> => {
      writeFileSync(join(n1.home, 'site.conf'), text);
      return type(n1, steps('uses:publish'));
    };
    const holds = (file: string, text: string): Promise<unknown> =>
      until(`${file} has ${text}`, () => readFileSync(join(home, file), 'utf8').includes(text));

    const [, OWNER = ''] = /ucxl:\/\/n-(\w+):/.exec(await publish('first\n')) ?? [];
    const pathMapping = { '/etc/nginx/conf.d': home, '/usr/local/bin/': bin };
    await type(n2, steps('uses:program', pathMapping));
    const unit = { 'n-OWNER': `n-${OWNER}`, '/usr/local/bin/take-config': `${bin}/take-config` };
    const installed = steps('uses:service', {
      ...unit,
      '/etc/systemd/system/': bin,
    });
    await type(n2, `systemctl() { echo "$@" > told; }\n${installed}`);
    expect(readFileSync(join(home, 'told'), 'utf8')).toBe('enable --now follow-site\n');
    start(n2);
    await holds('live', 'first');

    await publish('broken\n');
    await holds('tested', 'broken');
    await holds('site.conf', 'first');
    await publish('third\n');
    await holds('live', 'third');
    await type(n1, steps('uses:back'));
    await holds('live', 'first');

    // Restart the follower without its file while the owner is offline.
    await stop();
    await Promise.all([n1.kill(), n2.kill('SIGTERM')]);
    await type(n2, 'rm live site.conf; touch live');
    start(n2);
    await n2.start();
    await until('the service is up again', () => {
      if (service?.exitCode !== null) start(n2);
      return readFileSync(join(home, 'live'), 'utf8') === 'first\n';
    });
    await stop();
    await n1.start();
    await cluster.meshed();
  });
});

describe('signed releases', () => {
  it('are installed only if they are signed', async () => {
    // The guide's key needs approvals by users, which test/cluster/user-approvals.test.ts covers.
    // The shared cluster must stay without an access list, so this key needs none.
    await type(n1, `bzzz key create ${KEY} --threshold 3 --parties 5`);
    await type(n1, steps('uses:key', { 'export release': `export ${KEY}` }));
    await type(n1, 'mkdir -p tool; echo 1.2 > tool/version');
    await type(n1, 'tar -czf tool-1.2.tar.gz tool');
    const signed = type(n1, steps('uses:sign', { '--token-file ci.login': '', release: KEY }));
    expect(await signed).toMatch(/^signature +\w{128}$/m);
    const listed = await type(n1, steps('uses:release'));
    const [, BUILD = ''] = /ucxl:\/\/n-(\w+):release@lab:tool\/1.2\/\S+\.sig$/m.exec(listed) ?? [];

    const machine = cluster.node(5);
    writeFileSync(join(machine.home, 'release.pem'), readFileSync(join(n1.home, 'release.pem')));
    const filled = { 'n-BUILD': `n-${BUILD}`, '/opt': machine.home };
    const install = steps('uses:install', filled);
    const isListed = (version: string): Promise<unknown> =>
      until(`${version} is listed`, async () =>
        (await type(machine, "bzzz discover 'ucxl://any:release@lab:tool/**' -q")).includes(
          `/${version}/SHA256SUMS.sig`,
        ),
      );
    await isListed('1.2');
    expect(await type(machine, install)).toContain('tool-1.2.tar.gz: OK');
    expect(await type(machine, 'cat tool/version')).toBe('1.2\n');

    // The build host tries to release without a new signature.
    await type(n1, 'echo 1.10 > tool/version; tar -czf tool-1.10.tar.gz tool');
    const alone = steps('uses:release').replaceAll('1.2', '1.10');
    await type(n1, `sha256sum tool-1.10.tar.gz > SHA256SUMS\n${alone}`);
    await isListed('1.10');
    await expect(type(machine, install)).rejects.toThrow(/Signature Verification Failure/);
    expect(await type(machine, 'cat tool/version')).toBe('1.2\n');
  });
});
