/**
 * Lists the public keys of the user's ssh-agent (RFC 9987).
 * @module
 */
import { connect } from 'node:net';
import { SshReader, SshWriter } from '../../base/ssh-wire.ts';

/** An extension request that only the agents of bzzz answer with success. */
export const IDENTIFY_EXTENSION = 'identify@bzzz';

const TYPE = { success: 6, list: 11, listed: 12, extension: 27 } as const;
const RESPONSE_BYTES = 262_144;
const TIMEOUT_MS = 5_000;

/**
 * Returns an empty response if the agent fails, because a stale `SSH_AUTH_SOCK` is common. Each
 * request has its own connection, since some agents disconnect after an unknown request.
 */
function ask(path: string, request: SshWriter): Promise<SshReader> {
  return new Promise((done) => {
    let received = Buffer.alloc(0);
    const socket = connect({ path, signal: AbortSignal.timeout(TIMEOUT_MS) });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => done(new SshReader(new SshReader(received).string())));
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      const isComplete = received.length >= 4 && received.length >= 4 + received.readUInt32BE();
      if (isComplete || received.length > RESPONSE_BYTES) socket.destroy();
    });
    socket.write(new SshWriter().string(request.bytes()).bytes());
  });
}

/**
 * Returns the keys in the SSH wire format. An agent of bzzz is not asked for its keys: they are the
 * cluster's, and the agent may itself be waiting for the login that is being renewed.
 */
export async function agentKeys(path: string): Promise<readonly Uint8Array[]> {
  const identify = new SshWriter().u8(TYPE.extension).string(IDENTIFY_EXTENSION);
  if ((await ask(path, identify)).u8() === TYPE.success) return [];
  const reader = await ask(path, new SshWriter().u8(TYPE.list));
  if (reader.u8() !== TYPE.listed) return [];
  const keys: Uint8Array[] = [];
  for (let left = reader.u32(); left > 0 && reader.remaining > 0; left--) {
    keys.push(reader.string());
    reader.string(); // the comment
  }
  return keys;
}
