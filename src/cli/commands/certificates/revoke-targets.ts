/**
 * Revokes certificates of a managed CA for a command, and keeps the newest list in the user's state
 * directory.
 * @module
 */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { stateFolder } from '../../../base/home-shell.ts';
import { makeDirs } from '../../../base/make-dirs-shell.ts';
import { isFromFuture, readList } from '../../../ca/state/revocations.ts';
import type { ConfirmedCa } from '../../../client/certificates/confirmed-ca.ts';
import {
  type Offboarding,
  revokeCertificatesOf,
} from '../../../client/certificates/offboarding.ts';
import {
  type ListCopy,
  type Revoked,
  type RevokeOptions,
  revokeConfirmed,
  type Target,
} from '../../../client/certificates/revoker.ts';
import type { Context } from '../../terminal/context.ts';
import { fetchNames } from '../../terminal/host-names.ts';
import { updateOutput } from '../../terminal/output-file.ts';
import { signTimeouts } from '../signing/request-signature.ts';

const TIMEOUT_MS = 60_000;

function copyOf(context: Context, { key, format }: ConfirmedCa): ListCopy {
  const folder = stateFolder(context.io.env) ?? '/.local/state/bzzz';
  const path = join(folder, `${encodeURIComponent(key.keyId)}.${format.x509 ? 'crl' : 'revoked'}`);
  return {
    path,
    // If the path is unusable, saving reports the reason.
    read: () => readFile(path).catch(() => undefined),
    async save(list) {
      await makeDirs(dirname(path), 0o700);
      await updateOutput(context, path, {}, async (before, write) => {
        // A concurrent command may have saved a later list.
        const saved = (before && readList(format, before)?.number) ?? 0n;
        if (saved < list.number || isFromFuture(saved, Date.now())) await write(list.encoded);
      });
    },
  };
}

/** See {@link revokeConfirmed}. */
export function revokeTargets(
  context: Context,
  ca: ConfirmedCa,
  targets: readonly Target[],
  options: RevokeOptions = {},
): Promise<Revoked> {
  const timeoutMs = signTimeouts(context).server ?? TIMEOUT_MS;
  const names = async () => fetchNames(context, await context.client({ waitForStart: false }));
  return revokeConfirmed(ca, targets, options, { copy: copyOf(context, ca), timeoutMs, names });
}

/** See {@link revokeCertificatesOf}. */
export const offboardUsers = async (
  context: Context,
  users: readonly string[],
): Promise<Offboarding> =>
  revokeCertificatesOf(await context.client({ waitForStart: false }), users, (ca, targets) =>
    revokeTargets(context, ca, targets),
  );
