/**
 * The systemd drop-in that gives the packaged service its passphrase, as an encrypted credential.
 * The credentials are inline, so one rename changes them together with their settings. Pure.
 * @module
 */
import { SETTINGS } from '../../config/config.ts';

export const DROP_IN_PATH = '/etc/systemd/system/bzzz.service.d/passphrase.conf';
const CREDENTIALS_DIR = '/run/credentials/bzzz.service';

/** Where the key of a credential is: in the TPM, or in a file of systemd. */
export type Protection = 'tpm' | 'disk';

export interface Credential {
  /** `PROTECTION-passphrase-RANDOM`. */
  readonly name: string;
  /** In base64, on one line. */
  readonly ciphertext: string;
  /** Comments the credential out, because systemd starts no service whose credential it cannot decrypt. */
  readonly isDisabled?: boolean;
}

export interface DropIn {
  readonly current?: Credential | undefined;
  /** An unfinished change. The daemon re-encrypts its keys with `next` at every start. */
  readonly pending?:
    | {
        readonly next: Credential;
        /** Identifies the state of the host's keys before the change. */
        readonly keysBefore: string;
      }
    | undefined;
}

/** The file from which the daemon reads a credential. */
export const credentialPath = ({ name }: Pick<Credential, 'name'>): string =>
  `${CREDENTIALS_DIR}/${name}`;

const CURRENT = SETTINGS.keyPassphraseFile.env;
const NEXT = SETTINGS.keyNewPassphraseFile.env;
const KEYS_BEFORE = '# Keys before the change: ';

export function formatDropIn({ current, pending }: DropIn): string {
  const credentials = [current, pending?.next].filter((one) => one !== undefined);
  const lines = credentials.flatMap(({ name, ciphertext, isDisabled }) => [
    ...(name.startsWith('tpm-') ? ['DeviceAllow=/dev/tpmrm0 rw'] : []),
    `${isDisabled ? '#' : ''}SetCredentialEncrypted=${name}:${ciphertext}`,
  ]);
  return [
    '# Written by `bzzz key passphrase`. The service cannot decrypt its keys without this file.',
    '[Service]',
    ...new Set(lines),
    ...(current ? [`Environment=${CURRENT}=${credentialPath(current)}`] : []),
    ...(pending
      ? [`Environment=${NEXT}=${credentialPath(pending.next)}`, KEYS_BEFORE + pending.keysBefore]
      : []),
    '',
  ].join('\n');
}

/** Disabled credentials come back enabled, because the TPM may release them again. */
export function parseDropIn(text: string): DropIn {
  const after = (prefix: string): string | undefined =>
    text
      .split('\n')
      .find((line) => line.startsWith(prefix))
      ?.slice(prefix.length)
      .trim();
  const credential = (variable: string): Credential | undefined => {
    const name = after(`Environment=${variable}=${CREDENTIALS_DIR}/`);
    const directive = `SetCredentialEncrypted=${name}:`;
    const ciphertext = after(directive) ?? after(`#${directive}`);
    return name === undefined || ciphertext === undefined ? undefined : { name, ciphertext };
  };
  const next = credential(NEXT);
  return {
    current: credential(CURRENT),
    pending: next && { next, keysBefore: after(KEYS_BEFORE) ?? '' },
  };
}
