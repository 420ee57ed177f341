/**
 * A program that runs the base OTs and a multiplication with fixed bit patterns for Δ, β and the
 * inputs. For each pattern, it prints a hash of how often V8 executed each block of the code. It
 * then signs on both curves, and prints the names of the noble-curves functions that ran.
 */
import { hash } from 'node:crypto';
import { Session } from 'node:inspector/promises';

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });

// V8 instruments only the modules that are loaded after coverage has started.
const { CURVES } = await import('../../../src/threshold/dkls/curves.ts');
const { extendAsReceiver, extendAsSender } = await import(
  '../../../src/threshold/dkls/extension.ts'
);
const { voleOf } = await import('../../../src/threshold/dkls/vole.ts');
const { Hosts, must, random, randomKey, run, runBaseOts } = await import('./parties.ts');

const DELTA_BYTES = 16;
const BETA_BYTES = 80;
const vole = voleOf(CURVES.secp256k1);
const context = random.bytes(32);
await session.post('Profiler.takePreciseCoverage');

for (const pattern of [0x00, 0xff]) {
  const source = {
    bytes: (length: number) =>
      length === DELTA_BYTES || length === BETA_BYTES
        ? new Uint8Array(length).fill(pattern)
        : random.bytes(length),
  };
  const [sender, receiver] = runBaseOts(1, 2, source);
  const { ots, message } = extendAsReceiver(receiver, context, source);
  const { scalars } = CURVES.secp256k1;
  const input = scalars.reduce(new Uint8Array(64).fill(pattern));
  const negated = scalars.sub(new Uint8Array(32), input);
  const inputs = [scalars.add(negated, negated), scalars.mul(negated, input)] as const;
  const sent = vole.send(context, must(extendAsSender(sender, context, message)), inputs, random);
  must(vole.receive(context, ots, sent.message));
  vole.factorOf(ots);
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const scripts = result.filter(({ url }) => url.includes('/src/threshold/'));
  const blocks = scripts.flatMap(({ functions }) => functions.flatMap(({ ranges }) => ranges));
  process.stdout.write(`${blocks.length} ${hash('sha256', JSON.stringify(blocks))}\n`);
}

for (const curve of Object.values(CURVES))
  run(new Hosts().begin(randomKey(curve, 2), [1, 2], context));
const { result } = await session.post('Profiler.takePreciseCoverage');
const called = result
  .filter(({ url }) => url.includes('/@noble/curves/'))
  .flatMap(({ functions }) => functions.filter(({ ranges }) => must(ranges[0]).count > 0));
process.stdout.write(`${called.map(({ functionName }) => functionName).join(' ')}\n`);
