/**
 * Signs commits and tags for `bzzz-git`, which git calls in place of ssh-keygen. The agent gets
 * only the hash of a commit; here the holders get its text as well, for their operators.
 * @module
 */

import { createHash } from 'node:crypto';
import { openSync, writeSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { parseArgs } from 'node:util';
import { toHex } from '../../../base/bytes.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyDocument, SignDocument } from '../../../mpc/api/documents.ts';
import { toBase64 } from '../../../mpc/formats/files/armour.ts';
import { readSshKey, sshSignatureText } from '../../../mpc/formats/files/ssh.ts';
import { encodeSshSig } from '../../../mpc/formats/ssh-sig.ts';
import { findSocket } from '../../../node/control-socket/find-socket.ts';
import { Program } from '../../../system/program.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { whileApproving } from './sign-waiting.ts';

/** Time for operators to approve, as the agent gives them. */
const SIGN_MS = 600_000;
/** The daemon's error has the reason, so it comes first. */
const LATE_MS = 10_000;

/** What git wants signed. */
interface Wish {
  readonly namespace: string;
  readonly keyFile: string;
  readonly file: string;
}

/** Reads `-Y sign -n git -f KEY [-U] FILE`; undefined for what only ssh-keygen understands. */
export function wishOf(words: readonly string[]): Wish | undefined {
  try {
    const { values, positionals } = parseArgs({
      args: [...words],
      options: {
        Y: { type: 'string', short: 'Y' },
        n: { type: 'string', short: 'n' },
        f: { type: 'string', short: 'f' },
        U: { type: 'boolean', short: 'U' },
      },
      allowPositionals: true,
    });
    const [file, ...more] = positionals;
    const { n: namespace, f: keyFile } = values;
    if (file === undefined || more.length > 0) return undefined;
    return namespace && keyFile ? { namespace, keyFile, file } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The key of the cluster whose public key is in a file, if a daemon knows it. Otherwise ssh-keygen
 * takes over, because the key may belong to another agent.
 * @throws TIMEOUT if ssh-keygen would wait for the agent of the same stalled daemon.
 */
async function keyIn(
  context: Context,
  client: ControlClient,
  file: string,
): Promise<KeyDocument | undefined> {
  try {
    const key = readSshKey(await readFile(file, 'utf8'));
    if (typeof key !== 'object') return undefined;
    const wanted = toHex(key.publicKey);
    const keys = await client.call<readonly KeyDocument[]>('GET', '/v1/keys');
    return keys.find(({ suite, publicKey }) => suite === 'ed25519' && publicKey === wanted);
  } catch (thrown) {
    // ssh-keygen reports what is wrong with the file.
    const { code, message } = toBzzzError(thrown);
    if (code !== 'BUSY' && code !== 'TIMEOUT') return undefined;
    const { agentPath } = await import('../../../frontends/ssh-agent/agent.ts');
    const agent = agentPath((await findSocket(await context.settings())).path);
    if (code === 'TIMEOUT' && context.io.env.SSH_AUTH_SOCK === agent) throw thrown;
    context.io.err.write(`warning: ${message}; trying ssh-keygen instead\n`);
    return undefined;
  }
}

/** @returns the exit code. */
async function sshKeygen(words: readonly string[]): Promise<number> {
  const { code } = await Program.run('ssh-keygen', words, { leftovers: 'keep' });
  return code ?? 1;
}

/** git shows what its signing program prints when that has ended, which is too late here. */
function atTerminal(context: Context): Context {
  try {
    const terminal = openSync('/dev/tty', 'w');
    return context.withErrors({ write: (text) => writeSync(terminal, text), isTTY: true });
  } catch {
    // A program without a terminal has nobody to tell.
    return context;
  }
}

/** Signs for git, or has ssh-keygen do what git wants. @returns the exit code. */
export async function gitSign(context: Context, words: readonly string[]): Promise<number> {
  const wish = wishOf(words);
  const client = await context.client({ patient: false });
  const key = wish && (await keyIn(context, client, wish.keyFile));
  if (wish === undefined || key === undefined) return sshKeygen(words);
  const { namespace, file } = wish;
  const text = await readFile(file);
  const digest = createHash('sha512').update(text).digest();
  const message = encodeSshSig({ namespace, hash: 'sha512', digest });
  const request = client.call<SignDocument>('POST', '/v1/sign', {
    json: {
      key: key.keyId,
      message: toBase64(message),
      encoding: 'base64',
      timeoutMs: SIGN_MS,
      ...(text.length > LIMITS.signMessageBytes ? {} : { shown: toBase64(text) }),
    },
    timeoutMs: SIGN_MS + LATE_MS,
  });
  const { signature } = await whileApproving(atTerminal(context), client, message, request);
  const publicKey = Buffer.from(key.publicKey, 'hex');
  const bytes = Buffer.from(signature, 'hex');
  await writeFile(`${file}.sig`, sshSignatureText(publicKey, namespace, bytes));
  return 0;
}
