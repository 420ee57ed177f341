/**
 * Decides whether a credential is sealed to the TPM. It tries the TPM first, because systemd's
 * `has-tpm2` also fails where sealing works, such as on a machine that boots without UEFI.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Credential, Protection } from './drop-in.ts';

interface TpmDeps {
  readonly encrypt: (protection: Protection) => Promise<Credential>;
  /** The result of `has-tpm2`, whose report has a line such as `-driver` for each missing part. */
  readonly support: () => Promise<{ readonly isComplete: boolean; readonly report: string }>;
}

interface Sealed {
  readonly credential: Credential;
  readonly protection: Protection;
  /** Why the TPM could not be used, with the remedy. */
  readonly obstacle?: string;
}

const INSTALL = 'install the TPM2 libraries (tpm2-tss), which the Debian package tpm2-tools brings';

/** Each part matters only if those before it are present. */
const PARTS = [
  ['subsystem', 'the kernel provides no TPM support', 'use a kernel with TPM support'],
  ['driver', 'the kernel found no TPM 2.0 device', 'enable it in the firmware or hypervisor'],
  ['system', 'systemd was built without TPM support', 'install a build that has it'],
  ['libraries', 'systemd cannot load its TPM libraries', INSTALL],
] as const;

/** @throws KEYSTORE_LOCKED if the TPM fails although it is required, or fully supported. */
export async function sealCredential(
  tpm: 'required' | 'preferred' | 'off',
  { encrypt, support }: TpmDeps,
): Promise<Sealed> {
  if (tpm === 'off') return { credential: await encrypt('disk'), protection: 'disk' };
  try {
    return { credential: await encrypt('tpm'), protection: 'tpm' };
  } catch (thrown) {
    const { code, why, message } = toBzzzError(thrown);
    if (code !== 'KEYSTORE_LOCKED') throw thrown;
    const { isComplete, report } = await support();
    const lines = report.split('\n').map((line) => line.trim());
    // systemd 252 does not report missing libraries.
    const [, cause = why ?? message, remedy = `check the TPM, and ${INSTALL}`] =
      PARTS.find(([part]) => lines.includes(`-${part}`)) ?? [];
    if (tpm === 'required' || isComplete) {
      throw new BzzzError(code, 'cannot seal the passphrase to the TPM', {
        why: cause,
        hint: tpm === 'required' ? remedy : `${remedy}, or specify --no-tpm`,
      });
    }
    const obstacle = `the TPM was not used: ${cause}; if this host has one, ${remedy}, and repeat the command with --require-tpm`;
    return { credential: await encrypt('disk'), protection: 'disk', obstacle };
  }
}
