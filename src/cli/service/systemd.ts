/**
 * Controls the packaged service and its credentials, with `systemctl` and `systemd-creds`. Except
 * for `readDropIn`, everything here needs root.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { fchownSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { chmod, lstat, mkdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import { BzzzError, systemCode, toBzzzError } from '../../base/errors.ts';
import { SETTINGS } from '../../config/config.ts';
import { SYSTEM } from '../../node/control-socket/find-socket.ts';
import type { SettingView } from '../../schemas/setting-schemas.ts';
import { dataDirPaths, exists } from '../../storage/datadir.ts';
import { ignoreMissing, syncDir, writeAtomically } from '../../system/atomic-write.ts';
import { captureProgram, failureOf } from '../../system/program.ts';
import type { Context } from '../terminal/context.ts';
import {
  type Credential,
  DROP_IN_PATH,
  type DropIn,
  formatDropIn,
  type Protection,
  parseDropIn,
} from './drop-in.ts';
import type { Service } from './passphrase-change.ts';

const UNIT = 'bzzz.service';
const PROGRAM_LIMITS = { maxBytes: 65_536, timeoutMs: 120_000 } as const;
/** Re-encrypting includes a compaction of the database. */
const START_MS = 300_000;
const POLL_MS = 200;

/** @returns the output, or the reason for a failure. */
async function run(
  program: 'systemctl' | 'systemd-creds' | 'systemd-analyze',
  args: readonly string[],
  input: Uint8Array | string = '',
): Promise<{ readonly stdout: Buffer; readonly failure: string | undefined }> {
  const { exit, stdout, stderr } = await captureProgram(program, args, {
    ...PROGRAM_LIMITS,
    input,
  }).catch((cause: unknown) => {
    if (systemCode(cause) !== 'ENOENT') throw cause;
    throw new BzzzError('UNSUPPORTED_RUNTIME', `${program} is not installed`, {
      hint: `install systemd 252 or later, or set ${SETTINGS.keyNewPassphraseFile.yaml} and restart the daemon`,
    });
  });
  const failure = failureOf(exit);
  return { stdout, failure: failure && (stderr.toString().trim() || failure) };
}

async function systemctl(...args: readonly string[]): Promise<void> {
  const { failure } = await run('systemctl', args);
  if (failure === undefined) return;
  throw new BzzzError('CONFLICT', `\`systemctl ${args.join(' ')}\` failed`, {
    why: failure,
    hint: 'correct the cause, and repeat the command',
  });
}

export async function tpmSupport(): Promise<string> {
  let result = await run('systemd-creds', ['has-tpm2']);
  // systemd 257 moved the verb, and later versions may drop it here.
  if (/unknown (?:command )?verb/i.test(result.failure ?? ''))
    result = await run('systemd-analyze', ['has-tpm2']);
  return result.stdout.toString();
}

const decrypt = ({ name, ciphertext }: Credential): ReturnType<typeof run> =>
  run('systemd-creds', ['decrypt', `--name=${name}`, '-', '-'], ciphertext);

/**
 * Encrypts a secret, and checks that systemd can decrypt it. The key always depends on systemd's
 * root-only key file, because all users can read a unit, and some can use the TPM.
 * @throws KEYSTORE_LOCKED.
 */
export async function encryptCredential(
  secret: Uint8Array,
  protection: Protection,
): Promise<Credential> {
  const name = `${protection}-passphrase-${randomBytes(4).toString('hex')}`;
  const key = `--with-key=${protection === 'tpm' ? 'host+tpm2' : 'host'}`;
  const made = await run('systemd-creds', ['encrypt', key, `--name=${name}`, '-', '-'], secret);
  const credential = { name, ciphertext: made.stdout.toString().replaceAll(/\s/g, '') };
  const checked = made.failure === undefined ? await decrypt(credential) : made;
  const isCorrect = checked.failure === undefined && equalBytes(checked.stdout, secret);
  checked.stdout.fill(0);
  if (isCorrect) return credential;
  throw new BzzzError('KEYSTORE_LOCKED', 'systemd-creds cannot encrypt the passphrase', {
    why: checked.failure ?? 'it decrypts to a different value',
    hint: 'correct the cause, and repeat the command',
  });
}

export const readDropIn = async (): Promise<DropIn> =>
  parseDropIn((await readFile(DROP_IN_PATH, 'utf8').catch(ignoreMissing)) ?? '');

async function writeDropIn(dropIn: DropIn): Promise<void> {
  const dir = dirname(DROP_IN_PATH);
  try {
    // Whatever the umask is, all users can read units.
    if ((await mkdir(dir, { recursive: true })) !== undefined) await chmod(dir, 0o755);
    if ((dropIn.current ?? dropIn.pending) === undefined) await rm(DROP_IN_PATH, { force: true });
    else {
      await writeAtomically(DROP_IN_PATH, [utf8Bytes(formatDropIn(dropIn))], async (from, to) => {
        await chmod(from, 0o644);
        await rename(from, to);
      });
    }
    await syncDir(dir);
    await syncDir(dirname(dir));
  } catch (thrown) {
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
  await systemctl('daemon-reload');
}

/**
 * The daemon writes `identity.key.new` before it re-encrypts the shares, and renames it afterward
 * (storage/shares.ts). Root does not open these files, because another user controls the directory.
 */
async function keysState(): Promise<string> {
  const { identityKey } = dataDirPaths(SYSTEM.dataDir);
  const states = [identityKey, `${identityKey}.new`].map(async (path) => {
    const found = await lstat(path, { bigint: true }).catch(ignoreMissing);
    return found === undefined ? 'none' : `${found.ino}-${found.mtimeNs}`;
  });
  return (await Promise.all(states)).join(' ');
}

/** Whether the unit names another configuration file, as it does after some upgrades (packaging/postinst). */
export async function setsConfigFile(): Promise<boolean> {
  if (!(await exists('/run/systemd/system'))) return false;
  const { stdout } = await run('systemctl', ['show', '--property=Environment', '--value', UNIT]);
  const file = new RegExp(`\\b${SETTINGS.configFile.env}=(\\S+)`).exec(stdout.toString())?.[1];
  return file !== undefined && file !== SYSTEM.config;
}

/** @returns the settings of the local daemon, or undefined if it is not running. */
export async function runningSettings(
  context: Context,
): Promise<readonly SettingView[] | undefined> {
  const client = await context.client({ waitForStart: false });
  return client.invoke('GET /v1/config').catch((thrown: unknown) => {
    if (toBzzzError(thrown).code !== 'DAEMON_UNREACHABLE') throw thrown;
    return undefined;
  });
}

async function restart(context: Context): Promise<SettingView | undefined> {
  if ((await run('systemctl', ['restart', UNIT])).failure !== undefined) return undefined;
  const deadline = performance.now() + (context.timeoutMs ?? START_MS);
  while (performance.now() < deadline) {
    const settings = await runningSettings(context);
    if (settings) return settings.find(({ key }) => key === SETTINGS.keyPassphraseFile.yaml);
    if ((await run('systemctl', ['is-active', UNIT])).failure !== undefined) break;
    await sleep(POLL_MS);
  }
  return undefined;
}

export const systemService = (context: Context): Service => ({
  readDropIn,
  writeDropIn,
  keysState,
  restart: () => restart(context),
  stop: () => systemctl('stop', UNIT),
  async canDecrypt(credential) {
    const { stdout, failure } = await decrypt(credential);
    stdout.fill(0);
    return failure === undefined;
  },
});

/**
 * Decrypts the service's passphrase into a file without a name, which only this process can open.
 * @param uid the user that this process will become.
 * @returns the path, or undefined if the drop-in has no passphrase.
 * @throws KEYSTORE_LOCKED.
 */
export async function openServicePassphrase(uid: number): Promise<string | undefined> {
  const { current } = await readDropIn();
  if (current === undefined) return undefined;
  const { stdout, failure } = await decrypt(current);
  if (failure !== undefined) {
    throw new BzzzError('KEYSTORE_LOCKED', `cannot decrypt the passphrase in ${DROP_IN_PATH}`, {
      why: failure,
      hint: 'specify your offline copy with --key-passphrase-file FILE, or move that drop-in away to restore without a passphrase; keep it, because the old data directory needs it',
    });
  }
  const path = `/run/bzzz-${randomBytes(8).toString('hex')}`;
  const fd = openSync(path, 'wx', 0o600);
  unlinkSync(path);
  fchownSync(fd, uid, -1);
  writeFileSync(fd, stdout);
  stdout.fill(0);
  return `/proc/self/fd/${fd}`;
}
