/** The process of an `Application`. Its arguments are the library's file and a login file. */
import assert from 'node:assert/strict';
import { randomInt, randomUUID } from 'node:crypto';
import { subscribe } from 'node:diagnostics_channel';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import type { Call, Load, LoadResult } from './application.ts';
import { generate } from './load.ts';

/** The methods as the manual describes them. */
interface Client {
  sign(key: string, message: string, options: object): Promise<unknown>;
  encrypt(key: string, plaintext: string, options: object): Promise<string>;
  decrypt(key: string, ciphertext: string, options: object): Promise<Uint8Array>;
  put(address: string, content: string, options: object): Promise<unknown>;
  get(address: string, options: object): Promise<{ text(): string }>;
}

const CONTENT = 'x'.repeat(256);
const SETUP = { timeoutMs: 60_000 };

let open = 0;
const meters = new Set<{ opened: number; peak: number }>();
subscribe('net.client.socket', (message) => {
  open++;
  (message as { socket: Socket }).socket.once('close', () => open--);
  for (const meter of meters) {
    meter.opened++;
    meter.peak = Math.max(meter.peak, open);
  }
});

const [library, loginFile] = process.argv.slice(2);
const { connect } = await import(library!);
// The backend `real` reports a failed write instead of queuing it.
const client: Client = connect({
  tokens: [readFileSync(loginFile!, 'utf8')],
  backend: 'real',
  // A read that no second host confirms still succeeds.
  onWarning() {},
});

/** The address of the latest write that a quorum has acknowledged. */
let latest = '';
/** A ring of the latest addresses. */
const recent: string[] = [];
const RECENT_FILES = 1_000;
let written = 0;

async function put(options: object): Promise<string> {
  const address = `ucxl://shared:files@bzzz:root/app/${randomUUID()}`;
  await client.put(address, CONTENT, options);
  recent[written++ % RECENT_FILES] = address;
  return address;
}

async function read(address: string, options: object): Promise<void> {
  assert.equal((await client.get(address, options)).text(), CONTENT);
}

const anyRecent = (): string => recent[randomInt(recent.length)]!;

const ciphertext = await client.encrypt('app-box', CONTENT, SETUP);

const PERFORM: Readonly<Record<Call, (options: object) => Promise<unknown>>> = {
  sign: (options) => client.sign('app-signer', randomUUID(), options),
  async decrypt(options) {
    const plaintext = await client.decrypt('app-box', ciphertext, options);
    assert.equal(Buffer.from(plaintext).toString(), CONTENT);
  },
  put,
  async 'put-quorum'(options) {
    latest = await put({ ...options, ack: 'quorum' });
  },
  'put-conditional': (options) => put({ ...options, ifVersion: 0 }),
  'get-consistent': (options) => read(latest, { ...options, consistent: true }),
  read: (options) => read(anyRecent(), { ...options, consistent: true }),
  'read-stale': (options) => read(anyRecent(), { ...options, consistent: false }),
};

async function run({ calls, pace, timeoutMs, abortMs }: Load): Promise<LoadResult> {
  const callAt = (index: number): Call => calls[index % calls.length]!;
  const connections = { opened: 0, peak: open };
  meters.add(connections);
  const samples = await generate(pace, (index) =>
    PERFORM[callAt(index)]({
      ...(timeoutMs && { timeoutMs }),
      ...(abortMs && { signal: AbortSignal.timeout(abortMs) }),
    }),
  );
  meters.delete(connections);
  return { samples: samples.map((one) => ({ ...one, call: callAt(one.index) })), connections };
}

process.on('disconnect', () => process.exit());
await PERFORM['put-quorum'](SETUP);
process.on('message', async ({ id, ...load }: Load & { id: number }) => {
  process.send!({ id, ...(await run(load)) });
});
process.send!('ready');
