/** Runs docs/tutorial.md in one shell, and compares the output with what the page shows. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bzzzPath } from '../support/cluster.ts';
import { blocksOf, steps } from '../support/pages.ts';

/** Stands in for the reader, who needs a moment between two steps. */
const untilReady = (hosts: number): string =>
  `until [ "$(bzzz peers | grep -c ' ready ')" = ${hosts} ]; do sleep 0.2; done`;

/** What the reader types into the shell that `bzzz dev` opens. */
const TYPED = [
  steps('tutorial:peers'),
  steps('tutorial:key'),
  steps('tutorial:sign'),
  steps('tutorial:verify'),
  steps('tutorial:rotate'),
  steps('tutorial:access'),
  steps('tutorial:login'),
  steps('tutorial:one-down').replace('\n', `\n${untilReady(1)}\n`),
  steps('tutorial:two-down').replace('\n', `\n${untilReady(0)}\n`),
  'exit 0',
].join('\n');

const SCRIPT = `${steps('tutorial:start').trimEnd()} <<'END'\n${TYPED}\nEND\n`;

/** Removes what differs between runs: IDs, keys, measurements, and which host was chosen. */
const shapeOf = (line: string): string =>
  line
    .replaceAll(/12D3KooW\S+|\b[0-9a-f]{64}\b|[\d.]+ms\b.*/g, '*')
    .replaceAll(/\bnode\d\b/g, 'HOST')
    .replaceAll(/ +/g, ' ')
    .trim();

it('the tutorial prints what it shows, and deletes its cluster', async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-'));
  const shell = spawn('sh', ['-c', `exec 2>&1\n${SCRIPT}`], {
    env: { PATH: `${dirname(bzzzPath)}:${process.env.PATH}`, HOME: home, TMPDIR: home },
    cwd: home,
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  onTestFinished(() => {
    if (shell.exitCode === null) process.kill(-shell.pid!, 'SIGKILL');
    rmSync(home, { recursive: true, force: true });
  });
  let output = '';
  shell.stdout.on('data', (chunk) => (output += chunk));
  const [code] = await once(shell, 'close');

  const shown = blocksOf('docs/tutorial.md')
    .flatMap(({ text }) => text.split('\n'))
    .filter((line) => !/^(?:\$ |…$|$)/.test(line))
    .map(shapeOf);
  // The lines must appear in order, with any omitted lines between them.
  let rest = output.split('\n').map(shapeOf);
  for (const line of shown) {
    expect(rest, output).toContain(line);
    rest = rest.slice(rest.indexOf(line) + 1);
  }
  expect(output.match(/^error: /gm), output).toHaveLength(1);
  expect(output).toMatch(/ada \(reported\) +release +ok/);
  expect(code).toBe(0);
  expect(readdirSync(home).filter((name) => name.startsWith('bzzz-dev-'))).toEqual([]);
});
