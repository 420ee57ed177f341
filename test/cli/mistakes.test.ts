/**
 * Snapshot of the error messages for common mistakes. After changing a message, run this test with
 * `-u` and review mistakes.txt from the user's point of view.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { inProcess } from './harness.ts';

let home: string;
beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-mistakes-'));
  writeFileSync(join(home, 'open.pass'), 'correct horse\n', { mode: 0o644 });
  writeFileSync(join(home, 'good.pass'), 'correct horse\n', { mode: 0o600 });
  writeFileSync(join(home, 'typo.yaml'), 'node.listn: /ip4/0.0.0.0/tcp/1\n', { mode: 0o600 });
  writeFileSync(join(home, 'broken.yaml'), 'node: [1\n', { mode: 0o600 });
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

/** The order matters, because the first `init` creates a node. `~` is the home directory. */
const MISTAKES = `
status
BZZZ_TOKEN= status
stauts
host ls
hosts remove cellar
node add
roster ls
recovery ls
user show ada
user delete ada
key get release
reshare release
status --wtach
dev ls -l
cert renew wiki.crt --exec nginx -s reload
key
key create
key create release --threshold two
key create release --treshold 2
key create release --threshold 2 --role king
key create release --threshold 2 --policy ask
sign
sign release
sign release app.tar.gz
sign release --hex 0g
sign release --file ~/nothing
sign release --file ~
sign release --message hi --timeout soon
verify release --message hi
verify release --message hi --signature hello.sig
invite --ttl soon
join
join release
join bzzz1AAAA
roster recover --voters cellar
put ucxl://self:notes@lab:page
put site ./site
get lab/page
get ucxl://any:any@lab:page
completion tcsh
demo --nodes 99
daemon
init
init --cluster Lab!
--config ~/nothing.yaml status
--config ~/typo.yaml status
--config ~/broken.yaml status
BZZZ_LOG_LEVEL=loud status
BZZZ_LISTEN=4750.5 config check
BZZZ_KEY_PASSPHRASE_FILE=~/open.pass init --cluster lab
--data-dir ~/good.pass init --cluster lab
init --cluster lab
init --cluster home
BZZZ_CLUSTER=home daemon
BZZZ_KEY_PASSPHRASE_FILE=~/nothing daemon
BZZZ_CONTROL_SOCKET=/tmp/${'x'.repeat(120)} status
restore ~/nothing --passphrase-file ~/good.pass
restore ~/typo.yaml --passphrase-file ~/good.pass --force
`;

async function errorOutput(line: string): Promise<string> {
  const words = line.replaceAll('~', home).split(' ');
  const command = words.findIndex((word) => !/^[A-Z_]+=/.test(word));
  const env = Object.fromEntries(words.slice(0, command).map((word) => word.split('=')));
  const { code, stderr } = await inProcess(words.slice(command), {
    home,
    env: { BZZZ_NODE_NAME: 'cellar', ...env },
  });
  const text = stderr.replaceAll(home, '~').replaceAll(/\b[0-9a-f]{64}\b/g, 'HEX');
  // Drop any usage text that precedes the error.
  const typed = [...words.slice(0, command), 'bzzz', ...words.slice(command)].join(' ');
  return `$ ${typed.replaceAll(home, '~')}   [${code}]\n${text.slice(Math.max(0, text.indexOf('error: ')))}`;
}

it('common mistakes get three lines that say what happened and what to do', async () => {
  const responses: string[] = [];
  for (const line of MISTAKES.trim().split('\n')) responses.push(await errorOutput(line));
  await expect(responses.join('\n')).toMatchFileSnapshot('mistakes.txt');
});
