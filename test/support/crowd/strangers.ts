/**
 * `node strangers.ts COUNT ADDRESS...`: so many hosts of no cluster that stay connected to all of the
 * addresses, and come again when they are shown out. Writes a line once each has been everywhere.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { multiaddr } from '@multiformats/multiaddr';
import { bareHost } from '../../net/support.ts';

/** Before the next attempt, ms. */
const PAUSE_MS = 1_000;

const [count, ...targets] = process.argv.slice(2);

async function stay(name: string): Promise<void> {
  const host = await bareHost(name);
  let isFirst = true;
  for (;;) {
    const there = new Set(host.getConnections().map(({ remoteAddr }) => `${remoteAddr}`));
    const missing = targets.filter((target) => ![...there].some((at) => target.startsWith(at)));
    // Refused or shown out: it comes again.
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
