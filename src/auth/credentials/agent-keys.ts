/**
 * Sends requests to the user's ssh-agent (RFC 9987), and lists its public keys.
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
export function askAgent(path: string, request: SshWriter): Promise<SshReader> {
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

export async function isBzzzAgent(path: string): Promise<boolean> {
  const identify = new SshWriter().u8(TYPE.extension).string(IDENTIFY_EXTENSION);
  return (await askAgent(path, identify)).u8() === TYPE.success;
}

interface Identity {
  /** In the SSH wire format. */
  readonly key: Uint8Array;
  readonly comment: string;
}

/** Returns undefined if the agent fails. */
export async function agentIdentities(path: string): Promise<readonly Identity[] | undefined> {
  const reader = await askAgent(path, new SshWriter().u8(TYPE.list));
  if (reader.u8() !== TYPE.listed) return undefined;
  const found: Identity[] = [];
  for (let left = reader.u32(); left > 0 && reader.remaining > 0; left--)
    found.push({ key: reader.string(), comment: Buffer.from(reader.string()).toString() });
  return found;
}

/**
 * Returns the keys in the SSH wire format. An agent of bzzz is not asked for its keys: they are the
 * cluster's, and the agent may itself be waiting for the login that is being renewed.
 * @returns undefined if the agent fails.
 */
export async function agentKeys(path: string): Promise<readonly Uint8Array[] | undefined> {
  if (await isBzzzAgent(path)) return [];
  return (await agentIdentities(path))?.map(({ key }) => key);
}
