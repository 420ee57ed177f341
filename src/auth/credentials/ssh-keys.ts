/**
 * Finds the user's SSH keys in the ssh-agent and in `~/.ssh`, and signs with `ssh-keygen -Y sign`.
 * Finding a key never asks for a passphrase or a touch.
 * @module
 */
import {
  access,
  constants,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { isatty } from 'node:tty';
import { signingKeyOf } from '../../access/ed25519.ts';
import {
  isSupportedSshKey,
  type Namespace,
  paddedSignature,
  SUPPORTED_SSH_KEYS,
  sshSign,
  sshSigner,
} from '../../access/ssh-signature.ts';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { homeDirectory } from '../../base/home-shell.ts';
import { keyFingerprint } from '../../base/ssh-signature.ts';
import { SshReader } from '../../base/ssh-wire.ts';
import type { CredentialSource, SshKeySource } from '../../client/node/login-keys.ts';
import { onAbort } from '../../client/signals.ts';
import { armourText } from '../../formats/files/armour.ts';
import { failureOf, Program } from '../../system/program.ts';
import { agentKeys } from './agent-keys.ts';

export interface ProverIo {
  readonly env: NodeJS.ProcessEnv;
  readonly signal?: AbortSignal | undefined;
  /** Prints a line for the user. Undefined if nobody would see it. */
  readonly tell?: ((text: string) => void) | undefined;
  /** Set for a server, which must not ask for a passphrase on another program's terminal. */
  readonly isBackground?: boolean;
}

export interface SshKey extends SshKeySource {
  /** In the SSH wire format. */
  readonly publicKey: Uint8Array;
  /** Whether signing needs a passphrase or a touch. */
  readonly prompts: boolean;
}

interface KeyFile {
  readonly publicKey: Uint8Array;
  /** The private key. Absent if there is only a public key. */
  readonly file?: string;
  readonly isEncrypted?: boolean;
}

const KEY_FILE_BYTES = 65_536;
const FILES_SEARCHED = 256;
const PROMPT_MS = 120_000;
const OPENSSH_MAGIC = 'openssh-key-v1\0';

const typeOf = (publicKey: Uint8Array): string => new SshReader(publicKey).text();
const needsTouch = (publicKey: Uint8Array): boolean => typeOf(publicKey).startsWith('sk-');

const unarmor = (label: string, text: string): Buffer =>
  Buffer.from(new RegExp(`-----BEGIN ${label}-----([^-]+)`).exec(text)?.[1] ?? '', 'base64');

/** Receives the reason why a key, or a place with keys, could not be used. */
type OnSkipped = (reason: string) => void;

function reportUnreadable(path: string, thrown: unknown, onSkipped?: OnSkipped): void {
  if (systemCode(thrown) !== 'ENOENT') onSkipped?.(`cannot read ${path} (${systemCode(thrown)})`);
}

/** Returns `''` for anything that cannot be a key file, such as a control socket of ssh. */
async function readKeyText(path: string, onSkipped?: OnSkipped): Promise<string> {
  try {
    const info = await stat(path);
    return info.isFile() && info.size <= KEY_FILE_BYTES ? armourText(await readFile(path)) : '';
  } catch (thrown) {
    reportUnreadable(path, thrown, onSkipped);
    return '';
  }
}

function publicKeyIn(text: string): Uint8Array | undefined {
  const encoded = /^\s*(?:ssh|ecdsa|sk)-\S+\s+(AAAA\S+)/.exec(text)?.[1];
  return encoded === undefined ? undefined : Buffer.from(encoded, 'base64');
}

/** The header of an OpenSSH private key has the public key, unencrypted (PROTOCOL.key). */
async function readPrivateKey(file: string, onSkipped?: OnSkipped): Promise<KeyFile | undefined> {
  const text = await readKeyText(file, onSkipped);
  if (!text.includes('PRIVATE KEY-----')) return undefined;
  const reader = new SshReader(unarmor('OPENSSH PRIVATE KEY', text));
  if (Buffer.from(reader.raw(OPENSSH_MAGIC.length)).toString() === OPENSSH_MAGIC) {
    const [cipher] = [reader.text(), reader.text(), reader.string(), reader.u32()];
    return { file, publicKey: Buffer.from(reader.string()), isEncrypted: cipher !== 'none' };
  }
  const publicKey = publicKeyIn(await readKeyText(`${file}.pub`));
  if (publicKey === undefined) onSkipped?.(`${file} needs its public key in ${file}.pub`);
  return publicKey && { file, publicKey, isEncrypted: text.includes('ENCRYPTED') };
}

/** Control sockets and other files must not displace the keys. The result is sorted by name. */
function filesToSearch(names: readonly string[]): readonly string[] {
  const all = new Set(names);
  const rankOf = (name: string): number => {
    if (name.endsWith('.pub')) return 3;
    if (name.startsWith('id_')) return 0;
    return all.has(`${name}.pub`) ? 1 : 2;
  };
  return names
    .toSorted()
    .sort((a, b) => rankOf(a) - rankOf(b))
    .slice(0, FILES_SEARCHED)
    .sort();
}

/**
 * Lists the keys that can be credentials, starting with those that sign without a prompt.
 * @param also a file and an agent to search too. `SSH_AUTH_SOCK` may have changed since a login.
 */
export async function findSshKeys(
  env: NodeJS.ProcessEnv,
  also: Pick<SshKeySource, 'file' | 'agent'> = {},
  onSkipped?: OnSkipped,
): Promise<readonly SshKey[]> {
  const keys = new Map<string, SshKey>();
  const add = ({ publicKey, file, isEncrypted = false }: KeyFile, agent?: string): void => {
    if (!isSupportedSshKey(publicKey)) {
      if (file !== undefined) onSkipped?.(`${file} is not a supported SSH key`);
      return;
    }
    const fingerprint = keyFingerprint(publicKey);
    const prompts = isEncrypted || needsTouch(publicKey);
    const known = keys.get(fingerprint) ?? { type: 'ssh', fingerprint, publicKey, prompts, agent };
    keys.set(fingerprint, { ...known, file: known.file ?? file });
  };
  for (const agent of new Set([env.SSH_AUTH_SOCK, also.agent])) {
    const listed = agent ? await agentKeys(agent) : [];
    if (listed === undefined) onSkipped?.(`the ssh-agent at ${agent} does not respond`);
    for (const publicKey of listed ?? []) add({ publicKey }, agent);
  }
  const dir = join(homeDirectory(env) ?? '/', '.ssh');
  // A user with keys only in an agent may have no such directory.
  const files = await readdir(dir).catch((thrown) => reportUnreadable(dir, thrown, onSkipped));
  const names = filesToSearch(files ?? []);
  for (const path of [also.file ?? [], names.map((name) => join(dir, name))].flat()) {
    const key = await readPrivateKey(path, onSkipped);
    if (key !== undefined) add(key);
  }
  return [...keys.values()].sort((a, b) => Number(a.prompts) - Number(b.prompts));
}

/**
 * @param path a private key, or the public key of one that is beside it, in `~/.ssh` or in the agent.
 * @throws BAD_USAGE, NOT_FOUND.
 */
export async function sshKeyAt(env: NodeJS.ProcessEnv, path: string): Promise<SshKey> {
  if (/\n|PRIVATE KEY/.test(path))
    throw new BzzzError('BAD_USAGE', '--ssh-key takes the path of a key file, not its content');
  const hint = 'specify a key such as ~/.ssh/id_ed25519, or create one with `ssh-keygen`';
  await access(path, constants.R_OK).catch((cause: unknown) => {
    throw new BzzzError('NOT_FOUND', `cannot read SSH key ${path}`, { hint, cause });
  });
  const publicKey = (await readPrivateKey(path))?.publicKey ?? publicKeyIn(await readKeyText(path));
  if (publicKey === undefined || !isSupportedSshKey(publicKey)) {
    throw new BzzzError('BAD_USAGE', `${path} is not a supported SSH key`, {
      why: publicKey
        ? `the supported types are ${SUPPORTED_SSH_KEYS}`
        : "it must be a regular file in OpenSSH's format, or a PEM key with its .pub file beside it",
      hint,
    });
  }
  const file = resolve(path.replace(/\.pub$/, ''));
  return findKey(env, { file }, [keyFingerprint(publicKey)]);
}

async function findKey(
  env: NodeJS.ProcessEnv,
  also: Pick<SshKeySource, 'file' | 'agent'> | undefined,
  fingerprints: readonly string[],
): Promise<SshKey> {
  const skipped: string[] = [];
  const keys = await findSshKeys(env, also, (reason) => skipped.push(reason));
  const key = keys.find(({ fingerprint }) => fingerprints.includes(fingerprint));
  if (key !== undefined) return key;
  const wanted =
    fingerprints.length === 1 ? `the SSH key ${fingerprints[0]}` : 'a suitable SSH key';
  throw new BzzzError('NOT_FOUND', `cannot find ${wanted}`, {
    why: [...skipped, 'its private key was not found in the ssh-agent or in ~/.ssh'].join('; '),
    hint: "add the key to the agent with `ssh-add`, or run `bzzz login LINK --ssh-key FILE` with the private key; if it is lost, an administrator or the hosts' owners must replace it",
  });
}

interface SignOptions extends ProverIo {
  /** The value of `--ssh-key`, which takes precedence. */
  readonly file?: string | undefined;
  /** The credential of the user's login. */
  readonly credential?: CredentialSource | undefined;
  /** The keys to look for if the login has no SSH key. */
  readonly fingerprints?: readonly string[] | undefined;
}

/**
 * Returns an SSH signature without its armor.
 * @throws NOT_FOUND, BAD_USAGE; UNAUTHORISED if the key does not sign.
 */
export async function signAsUser(
  namespace: Namespace,
  content: Uint8Array,
  { file, credential, fingerprints = [], ...io }: SignOptions,
): Promise<Uint8Array> {
  if (file !== undefined) return signWith(await sshKeyAt(io.env, file), namespace, content, io);
  if (credential?.type === 'key')
    return sshSign(namespace, content, signingKeyOf(Buffer.from(credential.seed, 'base64url')));
  const own = credential?.type === 'ssh' ? credential : undefined;
  const key = await findKey(io.env, own, own ? [own.fingerprint] : fingerprints);
  return signWith(key, namespace, content, io);
}

async function signWith(
  { publicKey, fingerprint, file, agent }: SshKey,
  namespace: Namespace,
  content: Uint8Array,
  io: ProverIo,
): Promise<Uint8Array> {
  const name = file ?? fingerprint;
  // The content is in a file, because ssh-keygen prefers a terminal on stdin for its prompt.
  const dir = await mkdtemp(join(tmpdir(), 'bzzz-login-')).catch((cause: unknown) => {
    const hint = 'set TMPDIR to a writable directory';
    throw new BzzzError('DISK_FAILED', `cannot create a directory in ${tmpdir()}`, { hint, cause });
  });
  try {
    const [message, pub] = [join(dir, 'message'), join(dir, 'key.pub')];
    await writeFile(message, content);
    await writeFile(pub, `${typeOf(publicKey)} ${Buffer.from(publicKey).toString('base64')}\n`);
    if (needsTouch(publicKey)) io.tell?.(`touch your security key to sign with ${name}`);
    const args = ['-q', '-Y', 'sign', '-n', namespace, '-f', agent ? pub : name, message];
    // ssh-keygen lists the keys of any agent that it is given, which may be `bzzz agent`.
    const failure = await sshKeygen(args, { ...io, env: { ...io.env, SSH_AUTH_SOCK: agent } });
    const signature = paddedSignature(
      unarmor('SSH SIGNATURE', await readKeyText(`${message}.sig`)),
    );
    if (sshSigner(namespace, content, signature) === fingerprint) return new Uint8Array(signature);
    const invalid = needsTouch(publicKey)
      ? "the security key's signature is invalid, reports no touch, or is in the WebAuthn format"
      : `${agent ? 'the ssh-agent' : 'ssh-keygen'} returned an invalid signature`;
    throw new BzzzError('UNAUTHORISED', `cannot sign with SSH key ${name}`, {
      why: failure ?? invalid,
      hint: failure
        ? 'add the key to your ssh-agent with `ssh-add`, or choose another with --ssh-key FILE'
        : 'choose another key with --ssh-key FILE',
    });
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

/** @returns the reason, if it fails. */
async function sshKeygen(
  args: readonly string[],
  { env, signal, isBackground = false }: ProverIo,
): Promise<string | undefined> {
  let errors = '';
  const program = await Program.start('ssh-keygen', args, {
    env,
    ...((isBackground || !isatty(0)) && { input: '' }),
    isolated: isBackground,
    stdout: 'ignore',
    stderr: (chunk) => {
      errors = (errors + chunk).slice(-1_024);
    },
    leftovers: 'kill',
  }).catch((cause: unknown) => {
    if (systemCode(cause) !== 'ENOENT') throw cause;
    throw new BzzzError('NOT_FOUND', 'ssh-keygen is not installed', {
      why: 'bzzz runs it to sign with your SSH key',
      hint: 'install OpenSSH 8.2 or later, such as the package openssh-client',
    });
  });
  const timeout = AbortSignal.timeout(PROMPT_MS);
  const stopListening = onAbort(() => void program.stop(), signal, timeout);
  const [exit] = await Promise.all([program.exited, program.drained]);
  stopListening();
  signal?.throwIfAborted();
  if (timeout.aborted) return `ssh-keygen did not finish within ${PROMPT_MS / 1_000} s`;
  const failure = failureOf(exit);
  return failure && (errors.trim().split('\n').at(-1) || failure);
}
