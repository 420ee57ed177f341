/**
 * Runs the guides sign-commits, sign-releases and apt-repository, and `ssh-keygen -Us`,
 * verbatim on three hosts: with all hosts up, with one crashing during a request, and with one
 * offline. It also replaces the keys of these guides and of ssh-login.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster, type TestNode } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { FaultRig, faultEnv } from '../support/faults/rig.ts';
import { steps } from '../support/pages.ts';
import { retire } from '../support/retire.ts';
import { isMissing } from '../support/signing-tools.ts';
import { lacksSsh, Sshd } from '../support/sshd.ts';

/** The step of a signing session at which a participant is about to send its first response. */
const FIRST_RESPONSE_STEP = 2;

const sshIsMissing = lacksSsh();

const faults = mkdtempSync(join(tmpdir(), 'bzzz-faults-'));
let cluster: Cluster;
let rig: FaultRig;
/** The host on which commands run by default. */
let n1: TestNode;
let n2: TestNode;
beforeAll(async () => {
  cluster = await Cluster.start(3, faultEnv(faults));
  rig = new FaultRig(cluster, 3, faults);
  n1 = cluster.node(0);
  n2 = cluster.node(1);
  for (const { home } of cluster.nodes) mkdirSync(join(home, '.ssh'));
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(faults, { recursive: true, force: true });
});

/** Runs `sign` with all hosts up, with one crashing during the request, and with one offline. */
async function inEachFailureMode(sign: (mode: string) => Promise<unknown>): Promise<void> {
  await sign('all');
  rig.arm('sign', FIRST_RESPONSE_STEP, 'kill', [1, 2]);
  try {
    await sign('dying');
    expect(rig.fired()?.name, 'one died while it was asked').toMatch(/^n[23]$/);
    // The crashed host is still down.
    await sign('less');
  } finally {
    await rig.revive();
  }
}

/** Corrupts one byte of a file, in the middle of its longest word, where no parser ignores it. */
function corrupt(node: TestNode, name: string): void {
  const path = join(node.home, name);
  const bytes = readFileSync(path);
  const words = bytes.toString('latin1').split(/\s/);
  const word = words.reduce((a, b) => (b.length > a.length ? b : a));
  const at = bytes.indexOf(Buffer.from(word, 'latin1')) + Math.floor(word.length / 2);
  bytes[at] = bytes[at] === 0x41 ? 0x42 : 0x41;
  writeFileSync(path, bytes);
}

describe.skipIf(sshIsMissing)('signed commits', () => {
  const TYPED = { attic: 'n1' };
  const commit = steps('commits:sign');

  it('verify with git on another host, unless they were altered', async () => {
    for (const [node, name] of [[n1, 'ada'] as const, [n2, 'ben'] as const]) {
      const key = steps('commits:key', { ...TYPED, ada: name });
      await type(node, key.replace(TYPED.attic, node.name));
      await type(node, `git config --global user.name ${name}`);
      await type(node, `git config --global user.email ${name}@lab.example`);
    }
    await type(n2, steps('commits:trust'));
    await type(n1, 'git init -q -b main repository');
    await type(n2, `git clone -q ${n1.home}/repository 2>&1`);
    const verify = `cd repository\n${steps('commits:verify')}`;
    await inEachFailureMode(async (mode) => {
      const work = `cd repository; echo ${mode} > lock; git add lock; git tag -d v1.0 || true`;
      await type(n1, `${work}\n${commit}`);
      await type(n2, `cd repository; git pull -q --force --tags --verify-signatures origin main`);
      const good = /Good "git" signature for ada@lab.example/g;
      expect((await type(n2, verify)).match(good)).toHaveLength(2);
    });
    for (const [kind, name] of Object.entries({ commit: 'HEAD', tag: 'v1.0' })) {
      const forge = `git cat-file ${kind} ${name} | sed s/ada@/eda@/ | git hash-object -t ${kind} -w`;
      const forged = `cd repository; git verify-${kind} $(${forge} --stdin)`;
      await expect(type(n2, forged), kind).rejects.toThrow('incorrect signature');
    }
  });

  it('can be signed only by their author', async () => {
    // Ben requests a signature with Ada's key from his own host.
    const forge = `git config user.signingKey ${n1.home}/.ssh/ada.pub; echo ben > lock; git add lock`;
    await expect(type(n2, `cd repository; ${forge}\n${commit}`)).rejects.toThrow(
      'No private key found',
    );
  });

  it('still verify after their key was replaced and retired', async () => {
    await type(n1, steps('commits:key', { ...TYPED, ada: 'ada-2' }));
    await type(
      n2,
      steps('commits:trust', { 'ada ben': 'ada ada-2', '$name@lab.example': 'ada@lab.example' }),
    );
    await retire('ada', n1, n2);
    await type(
      n1,
      `cd repository; echo new > lock; git add lock\n${commit.replace('v1.0', 'v2.0')}`,
    );
    const pull = 'git reset -q --hard; git pull -q --tags --verify-signatures origin main';
    const log = await type(n2, `cd repository; ${pull}; git log -2 --format='%G? %GS %GK'`);
    const [newer, older] = log.trim().split('\n');
    for (const line of [newer, older]) expect(line).toMatch(/^G ada@lab.example /);
    expect(newer).not.toBe(older);
    await type(n2, 'cd repository; git verify-tag v1.0');
  });
});

describe.skipIf(sshIsMissing)('a login key', () => {
  let sshd: Sshd;
  afterAll(() => sshd?.stop());

  it('is replaced without losing access', async () => {
    const authorized = (): string => readFileSync(join(n1.home, '.ssh/authorized_keys'), 'utf8');
    await type(n1, steps('ssh:begin'));
    sshd = await Sshd.start(authorized());
    const { socket } = await n1.json<{ socket: string }>(['agent']);
    const login = async () => (await sshd.login(socket, 'true')).code;
    await type(n1, `${steps('ssh:begin', { desk: 'desk-2' })}\nbzzz key stop desk`);
    expect(await login(), 'a server that lacks the new key').toBe(255);
    await type(n1, 'bzzz key start desk');
    expect(await login()).toBe(0);
    sshd.letIn(authorized());
    await type(
      n1,
      `bzzz key export desk --format ssh --out desk.pub; ssh-keygen -q -t ed25519 -N '' -f guest
      SSH_AUTH_SOCK=${socket} ssh-keygen -q -Us desk.pub -I guest -n guest -z 7 -V +1h guest.pub`,
    );
    expect(await retire('desk', n1, n2)).toMatch(
      /used by +n1 .*2 signatures.*\n +not expired +until .*: SSH certificate 7 for guest\n/,
    );
    expect(await login()).toBe(0);
  });
});

describe.skipIf(sshIsMissing)('an SSH certificate authority', () => {
  let sshd: Sshd;
  afterAll(() => sshd?.stop());

  /** Runs shell lines in which `ssh` and `scp` log in with only the given key. */
  function typeWith(key: string, lines: string): Promise<string> {
    writeFileSync(join(n1.home, 'ssh_config'), sshd.settingsFor('web1', join(n1.home, key)));
    const tools = ['ssh', 'scp'].map(
      (name) => `${name}() { command ${name} -F ssh_config "$@"; }\n`,
    );
    return type(n1, `${tools.join('')}${lines}`);
  }

  it('grants access for a few hours, within its rule', async () => {
    const create = steps('policy:allow', { deploy: userInfo().username });
    await type(
      n1,
      `${create}bzzz key export ca --format ssh --out lab_ca.pub
      ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519`,
    );
    sshd = await Sshd.start('', readFileSync(join(n1.home, 'lab_ca.pub'), 'utf8'));
    const login = `eval "$(bzzz agent)"
      ssh-keygen -Us lab_ca.pub -I ada-laptop -n ${sshd.user} -V +8h .ssh/id_ed25519.pub
      ssh ${sshd.user}@web1`;
    const enter = (lines: string): Promise<string> => typeWith('.ssh/id_ed25519', lines);
    await inEachFailureMode(() => enter(login));
    await expect(enter(login.replace('+8h', '+9h'))).rejects.toThrow('agent refused operation');
    await expect(enter(login.replace('-n ', '-n other,'))).rejects.toThrow('agent refused');
    corrupt(n1, '.ssh/id_ed25519-cert.pub');
    await expect(enter(`ssh ${sshd.user}@web1`)).rejects.toThrow('Permission denied');
  });

  const enterWith = (key: string): Promise<string> => typeWith(key, `ssh ${sshd.user}@web1`);
  /** Creates a key with a certificate, and logs in with it. */
  async function certify(key: string, options = ''): Promise<void> {
    await type(
      n1,
      `ssh-keygen -q -t ed25519 -N '' -f ${key}; eval "$(bzzz agent)"
      ssh-keygen -Us lab_ca.pub -I ${key} -n ${sshd.user} -V +8h ${options} ${key}.pub`,
    );
    await enterWith(key);
  }

  it('logs what identifies a certificate in a revocation list', async () => {
    await certify('numbered', '-z 4711');
    await certify('unnumbered');
    await certify('honest');
    const logs = await Promise.all(
      cluster.nodes.map((node) =>
        type(node, 'bzzz audit --key ca --action key.contributed --full'),
      ),
    );
    const logged = (id: string, field: string): string => {
      const entries = logs.join('').split('key.contributed');
      const entry = entries.find((one) => new RegExp(`\\b${id}\\b`).test(one)) ?? '';
      return new RegExp(`\\b${field}\\W+([\\w:+/]+)`).exec(entry)?.[1] ?? `no ${field} in ${logs}`;
    };
    expect(logged('numbered', 'serial')).toBe('4711');
    const fingerprint = await type(n1, 'ssh-keygen -lf unnumbered.pub');
    expect(fingerprint).toContain(` ${logged('unnumbered', 'subjectKey')} `);
  });

  it('is replaced without losing access', async () => {
    const trusted = join(sshd.dir, 'authorities');
    const create = steps('policy:allow', { ca: 'ca-2', deploy: sshd.user });
    await type(n1, `${create}bzzz key export ca-2 --format ssh | tee lab_ca.pub >> ${trusted}`);
    await certify('renewed');
    await retire('ca', n1, n2);
    await enterWith('honest');
    await type(n1, `cp lab_ca.pub ${trusted}`);
    await expect(enterWith('honest')).rejects.toThrow('Permission denied');
    await enterWith('renewed');
  });
});

describe('signed releases', () => {
  const TAR = 'tool-1.2.tar.gz';
  const verifiers = Object.entries({
    minisign: steps('releases:minisign'),
    gpg: steps('releases:gpg'),
    sqv: steps('releases:sqv'),
    gpgv: steps('releases:gpgv'),
  });
  const lacksVerifier = verifiers.some(([program]) => isMissing(program));

  it.skipIf(lacksVerifier)('verify with standard tools, unless they were altered', async () => {
    await type(n1, steps('releases:key'));
    await inEachFailureMode(async () => {
      // Larger than a single message between hosts.
      await type(n1, `head -c 3M /dev/urandom > tool; tar -czf ${TAR} tool`);
      await type(n1, steps('releases:sign'));
      for (const [, verify] of verifiers) await type(n1, verify);
    });
    corrupt(n1, TAR);
    for (const [program, verify] of verifiers) {
      await expect(type(n1, verify), program).rejects.toThrow(
        /bad signature|verification failed|manipulated/i,
      );
    }
  });

  it.skipIf(lacksVerifier)('still verify after their key was replaced and retired', async () => {
    await type(n1, `${steps('releases:sign')}\n${steps('releases:new-key')}`);
    expect(await type(n2, steps('keys:dependents'))).toMatch(
      /used by +n1 \(.+\): \d+ signatures[\s\S]*audit logs of n1, n2, n3/,
    );
    await retire('release', n1, n2);
    for (const [, verify] of verifiers) await type(n1, verify);
    await type(n1, 'minisign -V -p release.pub -m release-2.pub');
    await type(n1, 'sqv --keyring release.asc release-2.asc.asc release-2.asc');
    await expect(type(n1, 'bzzz key export release --format openpgp')).rejects.toThrow('retired');
    await type(n1, steps('releases:sign', { release: 'release-2' }));
    for (const [, verify] of verifiers) {
      await type(n1, verify.replaceAll('release.', 'release-2.'));
    }
  });
});

/** Settings that confine apt to its own directory and make it install nothing. */
const aptSettings = (root: string): string => `
  Dir "${root}";
  Dir::State::status "${root}/status";
  Dir::Bin::dpkg "/bin/false";
  APT::Architectures { "amd64"; };
  APT::Get::Download-Only "true";
  APT::Get::Assume-Yes "true";
  APT::Sandbox::User "";
`;

const aptIsMissing = ['apt-get', 'apt-ftparchive', 'dpkg-deb'].filter(isMissing).length > 0;
describe.skipIf(aptIsMissing)('an apt repository', () => {
  const PACKAGE =
    'Package: tool\nVersion: 1.2\nArchitecture: all\nMaintainer: Ada <ada@lab.example>';
  /** The root directory of the machine that installs packages. */
  const ROOT = 'machine';

  it('is accepted as signed, also with a new key, and rejected if altered', async () => {
    const [pool, root] = [join(n1.home, 'debian'), join(n1.home, ROOT)];
    await type(n1, steps('apt:key'));
    await type(
      n1,
      `mkdir -p debian tool-1.2/DEBIAN ${ROOT}/etc/apt/keyrings
      mkdir -p ${ROOT}/etc/apt/sources.list.d ${ROOT}/var/lib/apt/lists/partial
      mkdir -p ${ROOT}/var/cache/apt/archives/partial; touch ${ROOT}/status`,
    );
    writeFileSync(join(root, 'settings'), aptSettings(root));
    const filled = {
      '/etc/apt': `${root}/etc/apt`,
      'http://attic.lab.example/debian': `file:${pool}`,
    };
    const install = `export APT_CONFIG=${root}/settings
      ${steps('apt:machine', filled)}`;

    await inEachFailureMode(async (mode) => {
      writeFileSync(
        join(n1.home, 'tool-1.2/DEBIAN/control'),
        `${PACKAGE}\nDescription: works with ${mode}\n`,
      );
      await type(n1, 'dpkg-deb --root-owner-group --build tool-1.2 debian');
      await type(n1, `cd debian\n${steps('apt:sign')}`);
      expect(await type(n1, install)).toContain('Download complete and in download only mode');
      const shown = await type(n1, `export APT_CONFIG=${root}/settings; apt-cache show tool`);
      expect(shown).toContain(`works with ${mode}`);
    });
    // The index of the old key is accepted with both keys, and so is the index of the new key.
    const reinstall = `rm ${root}/var/lib/apt/lists/*Release\n${install}`;
    await type(n1, steps('apt:new-key'));
    await type(n1, reinstall);
    await type(n1, `cd debian\n${steps('apt:sign-new')}`);
    await retire('archive', n1, n2);
    expect(await type(n1, reinstall)).not.toMatch(/^[WE]: .*(?:sign|key)/m);
    corrupt(n1, 'debian/tool_1.2_all.deb');
    await expect(type(n1, install)).rejects.toThrow('Hash Sum mismatch');
    corrupt(n1, 'debian/InRelease');
    await expect(type(n1, install)).rejects.toThrow('The repository is not updated');
  });
});
