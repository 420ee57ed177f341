/**
 * Runs examples/apt/README.md exactly as printed. The machine that installs the package is a
 * copy-on-write view of this one, in a network namespace where the web server is on loopback.
 */
import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { run } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { noScratchSystem, ScratchSystem } from '../support/scratch-system.ts';
import { SUDO } from '../support/service-host.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { isMissing } from '../support/signing-tools.ts';

const reason = noScratchSystem();
if (reason !== undefined) console.log(`skipped: ${reason}`);
const isSkipped =
  reason !== undefined ||
  ['apt-get', 'apt-ftparchive', 'dpkg-deb', 'python3', 'ip'].some(isMissing);

const CONTROL = `Package: tool
Version: 1.2
Architecture: all
Maintainer: Ada <ada@lab.example>
Description: a tool
`;

/** A machine with apt's default settings, no other repository, and no /etc/apt/keyrings yet. */
const MACHINE = `set -e
cd /etc/apt
rm -rf sources.list sources.list.d/* apt.conf apt.conf.d/* keyrings /var/lib/apt/lists/*
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/scratch
: >/var/lib/dpkg/status
echo '127.0.0.1 attic.lab.example' >/etc/hosts
ip link set lo up
cd /mnt
python3 -m http.server --bind 127.0.0.1 80 >/dev/null 2>&1 &
trap "kill $!" EXIT
until bash -c ': </dev/tcp/127.0.0.1/80' 2>/dev/null; do kill -0 $!; sleep 0.1; done
${SUDO}
`;

it.skipIf(isSkipped)('the apt recipe works for the user _apt', async () => {
  const node = (await sharedCluster()).node(0);
  const dir = join(node.home, 'apt');
  mkdirSync(join(dir, 'tool/DEBIAN'), { recursive: true });
  writeFileSync(join(dir, 'tool/DEBIAN/control'), CONTROL);
  await type(
    node,
    `umask 022; cd apt
    ${steps('apt:key')}
    mkdir debian; chmod -R 755 tool; dpkg-deb --root-owner-group --build tool debian; cd debian
    ${steps('apt:sign')}`,
  );
  for (const name of ['lab-archive.asc', 'debian/InRelease']) {
    expect(statSync(join(dir, name)).mode & 0o777, name).toBe(0o644);
  }

  const system = await ScratchSystem.open(dir);
  onTestFinished(() => system.close());
  const script = `${MACHINE}
# The recipe must not depend on the mode of the copy that reached the machine, or on the umask.
chmod 600 lab-archive.asc; umask 077
${steps('apt:machine')}
dpkg-query --show --showformat 'tool: \${Status}\\n' tool
# root could read this key. That apt cannot shows that it verifies as _apt.
chmod 600 /etc/apt/keyrings/lab-archive.asc; rm /var/lib/apt/lists/*InRelease
apt-get update >/dev/null 2>&1 || echo 'a private key file is refused'`;
  const clean = ['env', '-i', 'PATH=/usr/sbin:/usr/bin:/sbin:/bin'];
  const ran = await run('unshare', ['--net', ...system.prefix, ...clean, 'sh', '-c', script], {
    cwd: '/',
  });
  expect(ran.code, ran.stdout + ran.stderr).toBe(0);
  expect(ran.stdout).toContain('tool: install ok installed\na private key file is refused');
  expect(ran.stderr).not.toMatch(/^[WE]: /m);
});
