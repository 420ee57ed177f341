/**
 * The HTTP agent's directory: the local tokens that its clients send, and the TLS key and CA
 * certificate by which Vault's clients recognize it. No host accepts any of them.
 * @module
 */
import { createPrivateKey, generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { authorityCertificate } from '../../auth/listener/certificate.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { prepareDataDir, readPrivateFile, writePrivateFile } from '../../storage/datadir.ts';

export interface AgentState {
  readonly token: string;
  readonly key: KeyObject;
  readonly tokenFile: string;
  readonly certificateFile: string;
}

const FILE_BYTES = 4_096;
const TOKEN = /^[!-~]{32,}$/;

async function readOrCreate(path: string, generate: () => string | Buffer): Promise<string> {
  const stored = await readPrivateFile(path, FILE_BYTES);
  if (stored !== undefined) return fileText(stored, path, 'BAD_CONFIG').trim();
  try {
    await writePrivateFile(path, Buffer.from(generate()), 'create');
  } catch (thrown) {
    // Another agent with the same directory was faster.
    if (toBzzzError(thrown).code !== 'CONFLICT') throw thrown;
  }
  return readOrCreate(path, generate);
}

const damaged = (path: string, expected: string): BzzzError =>
  new BzzzError('BAD_CONFIG', `${path} is damaged`, {
    why: `the file must contain ${expected}`,
    hint: "delete it to generate a new one, and update the agent's clients",
  });

async function loadKey(path: string): Promise<KeyObject> {
  const pem = await readOrCreate(path, () =>
    generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
      type: 'pkcs8',
      format: 'pem',
    }),
  );
  try {
    const key = createPrivateKey(pem);
    if (key.asymmetricKeyType === 'ec') return key;
  } catch {
    // The parser's message may quote the key.
  }
  throw damaged(path, 'an ECDSA private key in PEM');
}

export const newToken = (): string => randomBytes(32).toString('hex');

/** @returns the path of the file. */
export async function saveApiToken(dir: string, token: string): Promise<string> {
  const file = resolve(dir, 'api-token');
  await writePrivateFile(file, Buffer.from(`${token}\n`), 'replace');
  return file;
}

/** Opens the transit API's files, and creates those that are missing. @throws LOOSE_PERMISSIONS, BAD_CONFIG, DISK_FAILED. */
export async function openAgentState(dir: string): Promise<AgentState> {
  await prepareDataDir(dir);
  const [tokenFile, certificateFile] = [resolve(dir, 'token'), resolve(dir, 'ca.pem')];
  const token = await readOrCreate(tokenFile, () => `${newToken()}\n`);
  if (!TOKEN.test(token)) throw damaged(tokenFile, 'one word of at least 32 ASCII characters');
  const key = await loadKey(resolve(dir, 'tls.key'));
  // Earlier copies stay valid as long as the key is the same.
  await writePrivateFile(certificateFile, Buffer.from(authorityCertificate(key)), 'replace');
  return { token, key, tokenFile, certificateFile };
}
