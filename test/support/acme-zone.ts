/**
 * The DNS server of `AcmeLan`, as a program that runs in the client's network namespace.
 * Arguments: its own address, then those of the daemons. It reads files in its working directory.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { startDnsServer } from './dns-server.ts';

const [own = '', ...daemons] = process.argv.slice(2);

/** See `AcmeLan.killOnLookup`. */
function killConnectedDaemon(file: string): void {
  const pids: number[] = JSON.parse(readFileSync(file, 'utf8'));
  const open = execFileSync('ss', ['-Htn', 'state', 'established'], { encoding: 'utf8' });
  const pid = pids[daemons.findIndex((address) => open.includes(`${address}:4750`))];
  if (pid === undefined) return;
  rmSync(file);
  process.kill(pid, 'SIGKILL');
  // The connection stays open until the process has exited.
  while (existsSync(`/proc/${pid}`)) execFileSync('sleep', ['0.02']);
}

await startDnsServer(
  (name) => {
    if (existsSync(`${name}.kill`)) killConnectedDaemon(`${name}.kill`);
    if (name === 'lab') return { NS: ['ns.lab'], SOA: [{ mname: 'ns.lab', rname: 'root.lab' }] };
    if (name === 'ca.lab') return { A: daemons };
    if (existsSync(`${name}.txt`)) return { TXT: [readFileSync(`${name}.txt`, 'utf8')] };
    return name.endsWith('.lab') ? { A: [own] } : undefined;
  },
  { host: own, port: 53 },
);
