/**
 * Seals a credential to the TPM, or explains why it cannot. It tries first, because systemd's
 * `has-tpm2` also fails where sealing works, such as on a machine that boots without UEFI.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Credential, Protection } from './drop-in.ts';

interface TpmDeps {
  readonly encrypt: (protection: Protection) => Promise<Credential>;
  /** The report of `has-tpm2`, which has a line such as `-driver` for each missing part. */
  readonly support: () => Promise<string>;
}

const INSTALL = 'install the TPM2 libraries (tpm2-tss), which the Debian package tpm2-tools brings';

/** Each part matters only if those before it are present. */
const PARTS = [
  ['subsystem', 'the kernel provides no TPM support', 'use a kernel with TPM support'],
  ['driver', 'the kernel found no TPM 2.0 device', 'enable it in the firmware or hypervisor'],
  ['system', 'systemd was built without TPM support', 'install a build that has it'],
  ['libraries', 'systemd cannot load its TPM libraries', INSTALL],
] as const;

/** @throws KEYSTORE_LOCKED. */
export async function sealCredential(
  protection: Protection,
  { encrypt, support }: TpmDeps,
): Promise<Credential> {
  try {
    return await encrypt(protection);
  } catch (thrown) {
    const { code, why, message } = toBzzzError(thrown);
    if (code !== 'KEYSTORE_LOCKED' || protection === 'disk') throw thrown;
    const lines = (await support()).split('\n').map((line) => line.trim());
    // systemd 252 does not report missing libraries.
    const [, cause = why ?? message, remedy = `check the TPM, and ${INSTALL}`] =
      PARTS.find(([part]) => lines.includes(`-${part}`)) ?? [];
    throw new BzzzError(code, 'cannot store the passphrase in the TPM', {
      why: cause,
      hint: `${remedy}, or specify --no-tpm, which does not protect a stolen disk`,
    });
  }
}
