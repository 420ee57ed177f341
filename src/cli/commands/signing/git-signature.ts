/**
 * Signs commits and tags for `bzzz-git`, which git runs instead of ssh-keygen. Signing through an
 * ssh-agent would send only the hash of a commit. `bzzz-git` sends the full text too, so that the
 * users who approve the signature can read it.
 * @module
 */

import { createHash } from 'node:crypto';
import { openSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { parseArgs } from 'node:util';
import { toHex } from '../../../base/bytes.ts';
import { type ErrorCode, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { encodeSshSig } from '../../../base/ssh-signature.ts';
import { PUBLIC_KEY_HEADER } from '../../../client/key-selection.ts';
import { readSshKey, sshSignatureText } from '../../../formats/files/ssh.ts';
import { isSshSuite } from '../../../formats/types.ts';
import { isUsable, withoutFakes } from '../../../frontends/ssh-agent/offered-keys.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { findSocket } from '../../../node/control-socket/find-socket.ts';
import { Program } from '../../../system/program.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { writeOutput } from '../../terminal/output-file.ts';
import { visible } from '../../terminal/text.ts';
import { whileApproving } from './session-progress.ts';

/** The time that users have to approve. The daemon's ssh-agent uses the same timeout. */
const SIGN_MS = 600_000;
/**
 * The client's timeout is this much longer than the daemon's, so that the daemon's more informative
 * error arrives first.
 */
const GRACE_MS = 10_000;

/** An expired or revoked token, a token without the scope `read`, and a host that is down. */
const REMOTE_FAILURES: readonly ErrorCode[] = ['NO_TOKEN', 'UNAUTHORISED', 'DAEMON_UNREACHABLE'];

/** A signing request from git. */
interface GitRequest {
  readonly namespace: string;
  readonly keyFile: string;
  readonly file: string;
}

/**
 * Parses `-Y sign -n git -f KEY [-U] FILE`. Returns undefined for any other arguments, which are
 * left to ssh-keygen.
 */
export function parseGitArgs(argv: readonly string[]): GitRequest | undefined {
  try {
    const { values, positionals } = parseArgs({
      args: [...argv],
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
 * Finds the cluster key whose public key is in `file`. Returns undefined if the daemon does not
 * know the key. The caller then falls back to ssh-keygen, because the key may belong to another
 * ssh-agent.
 * @throws TIMEOUT if the daemon is stalled and is also the user's ssh-agent, in which case
 * ssh-keygen would hang too.
 */
async function findClusterKey(
  context: Context,
  client: ControlClient,
  file: string,
): Promise<KeyView | undefined> {
  try {
    const key = readSshKey(await readFile(file, 'utf8'));
    if (typeof key !== 'object') return undefined;
    const wanted = toHex(key.publicKey);
    const keys = withoutFakes(await client.unchecked('GET /v1/keys'));
    const found = keys.filter(({ suite, publicKey }) => isSshSuite(suite) && publicKey === wanted);
    // A retired key can have been imported again.
    return found.find(isUsable) ?? found[0];
  } catch (thrown) {
    // Leave file errors for ssh-keygen to report.
    const { code, message, why, hint } = toBzzzError(thrown);
    // With a token, the user expects a daemon, and the error of ssh-keygen would hide the cause.
    const isRemoteFailure = REMOTE_FAILURES.includes(code) && (await context.isRemote());
    if (code !== 'BUSY' && code !== 'TIMEOUT' && !isRemoteFailure) return undefined;
    if (code === 'TIMEOUT') {
      const { agentPath } = await import('../../../frontends/ssh-agent/sockets.ts');
      const agent = agentPath((await findSocket(await context.settings())).path);
      if (context.io.env.SSH_AUTH_SOCK === agent) throw thrown;
    }
    const lines = [
      `warning: ${message}; trying ssh-keygen instead`,
      ...(why ? [`why: ${why}`] : []),
      ...(hint ? [`try: ${hint}`] : []),
    ];
    context.io.err.write(lines.map((line) => `${visible(line)}\n`).join(''));
    return undefined;
  }
}

/** Runs ssh-keygen and returns its exit code. */
async function sshKeygen(argv: readonly string[]): Promise<number> {
  const { code } = await Program.run('ssh-keygen', argv, { leftovers: 'keep' });
  return code ?? 1;
}

/**
 * Sends progress messages directly to the terminal. git shows the signing program's stderr only
 * after it exits, which is too late.
 */
function atTerminal(context: Context): Context {
  try {
    const terminal = openSync('/dev/tty', 'w');
    return context.withErrors({ write: (text) => writeSync(terminal, text), isTTY: true });
  } catch {
    // There is no terminal.
    return context;
  }
}

/** Signs for git, or falls back to ssh-keygen. Returns the exit code. */
export async function gitSign(context: Context, argv: readonly string[]): Promise<number> {
  const args = parseGitArgs(argv);
  const client = await context.client({ waitForStart: false });
  const key = args && (await findClusterKey(context, client, args.keyFile));
  if (args === undefined || key === undefined) return sshKeygen(argv);
  const { namespace, file } = args;
  const text = await readFile(file);
  const digest = createHash('sha512').update(text).digest();
  const message = encodeSshSig({ namespace, hash: 'sha512', digest });
  const request = client.invoke('POST /v1/sign', {
    body: {
      key: key.keyId,
      message: message.toBase64(),
      encoding: 'base64',
      timeoutMs: SIGN_MS,
      ...(text.length > LIMITS.signMessageBytes ? {} : { shown: text.toBase64() }),
    },
    // `findClusterKey` compared it with the user's file. The ID is only the host's claim.
    headers: { [PUBLIC_KEY_HEADER]: key.publicKey },
    timeoutMs: SIGN_MS + GRACE_MS,
  });
  const { signature } = await whileApproving(
    atTerminal(context),
    client,
    { key: key.keyId, message },
    request,
  );
  const publicKey = Buffer.from(key.publicKey, 'hex');
  const bytes = Buffer.from(signature, 'hex');
  const armored = Buffer.from(sshSignatureText(publicKey, namespace, bytes));
  await writeOutput(context, `${file}.sig`, armored, {
    mode: 0o666,
    umask: true,
    hint: 'check the path',
  });
  return 0;
}
