/**
 * `node non-members.ts COUNT ADDRESS...` runs COUNT non-member peers. Each connects to every
 * address and reconnects when it is disconnected. Prints a line once every peer has dialled every address.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { multiaddr } from '@multiformats/multiaddr';
import { bareHost } from '../../net/support.ts';

/** Delay between connection attempts. */
const PAUSE_MS = 1_000;

const [count, ...targets] = process.argv.slice(2);

async function stay(name: string): Promise<void> {
  const host = await bareHost(name);
  let isFirst = true;
  for (;;) {
    const there = new Set(host.getConnections().map(({ remoteAddr }) => `${remoteAddr}`));
    const missing = targets.filter((target) => ![...there].some((at) => target.startsWith(at)));
    // Redial the addresses that refused or dropped the connection.
    await Promise.allSettled(missing.map((target) => host.dial(multiaddr(target))));
    if (isFirst) arrived();
    isFirst = false;
    await sleep(PAUSE_MS * (0.5 + Math.random()));
  }
}

let there = 0;
function arrived(): void {
  there++;
  if (there === Number(count)) process.stdout.write(`${there} strangers\n`);
}

for (let i = 0; i < Number(count); i++) void stay(`stranger${i}`);
