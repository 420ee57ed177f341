/**
 * Changes the passphrase of the packaged service. The daemon re-encrypts its own keys at startup
 * (`keys.new_passphrase_file`), so they never depend on a credential that systemd has not delivered
 * to it. The service can start by itself after every step:
 *
 * | Step | The drop-in has | The keys are encrypted with |
 * | --- | --- | --- |
 * | 1. Add the new credential, and restart | old as current, new as next | either |
 * | 2. Drop the old one, and restart | new as current and next | new |
 * | 3. Finish | new as current | new |
 *
 * The second restart proves that no other part of the unit overrides the drop-in.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { SETTINGS } from '../../config/config.ts';
import type { SettingView } from '../../schemas/setting-schemas.ts';
import { type Credential, credentialPath, type DropIn } from './drop-in.ts';

export interface Service {
  readDropIn(): Promise<DropIn>;
  /** Replaces the drop-in atomically, and makes systemd read it. */
  writeDropIn(dropIn: DropIn): Promise<void>;
  canDecrypt(credential: Credential): Promise<boolean>;
  /** @returns the daemon's `keys.passphrase_file` once its keys are open, or undefined if it fails. */
  restart(): Promise<SettingView | undefined>;
  stop(): Promise<void>;
  /** A value that changes before the daemon re-encrypts any key. */
  keysState(): Promise<string>;
}

const LOG_HINT = 'run `journalctl -u bzzz` to see the cause, correct it, and repeat the command';

/**
 * Makes `next` the service's passphrase, after completing any interrupted change.
 * @throws CONFLICT if the service does not start with it.
 */
export async function changeServicePassphrase(service: Service, next: Credential): Promise<void> {
  const found = await service.readDropIn();
  if (found.pending !== undefined && (await service.canDecrypt(found.pending.next)))
    await apply(service, found.pending, found.current, { current: found.current });
  const before = await service.readDropIn();
  const pending = { next, keysBefore: await service.keysState() };
  if (await apply(service, pending, before.current, before)) return;
  const isLocked = before.current !== undefined && !(await service.canDecrypt(before.current));
  throw new BzzzError(
    'CONFLICT',
    'the service did not start with the new passphrase, so the previous settings remain',
    isLocked
      ? {
          why: 'systemd can no longer decrypt the current passphrase',
          hint: 'run `sudo bzzz key passphrase --file FILE` with your offline copy of it',
        }
      : { hint: LOG_HINT },
  );
}

/**
 * Runs the steps in the table above.
 * @returns false if the daemon failed before it changed any key, and `fallback` is back in place.
 */
async function apply(
  service: Service,
  pending: NonNullable<DropIn['pending']>,
  old: Credential | undefined,
  fallback: DropIn,
): Promise<boolean> {
  const { next, keysBefore } = pending;
  const current = old && { ...old, isDisabled: !(await service.canDecrypt(old)) };
  await service.writeDropIn({ current, pending });
  if ((await service.restart())?.value !== credentialPath(next)) {
    // systemd keeps retrying, so the keys could change between the check and the rollback.
    await service.stop();
    const isUnchanged = (await service.keysState()) === keysBefore;
    if (isUnchanged) await service.writeDropIn(fallback);
    await service.restart();
    if (isUnchanged) return false;
    throw unfinished('the service did not start', LOG_HINT);
  }
  await service.writeDropIn({ current: next, pending });
  const inEffect = await service.restart();
  if (inEffect === undefined) throw unfinished('the service did not start', LOG_HINT);
  const { env } = SETTINGS.keyPassphraseFile;
  if (inEffect.origin !== `env ${env}`) {
    throw unfinished(
      `another part of the unit overrides ${env}`,
      'find it with `systemctl cat bzzz`, remove it, and repeat the command',
    );
  }
  await service.writeDropIn({ current: next });
  return true;
}

const unfinished = (cause: string, hint: string): BzzzError =>
  new BzzzError('CONFLICT', `the passphrase change is unfinished, because ${cause}`, {
    why: 'the service has the passphrases that it needs, but keep your offline copies of the old and the new one',
    hint,
  });
