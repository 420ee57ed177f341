/**
 * Implements `cert renew`. To the holders, a renewal is an ordinary new certificate, so this command
 * checks the signed revocation lists itself.
 * @module
 */

import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { subjectText, timeText } from '../../../ca/x509/fields.ts';
import { draftLeaf, leafSummary } from '../../../ca/x509/issuance.ts';
import { type SignedCertificate, signatureProblem } from '../../../ca/x509/pem.ts';
import {
  decodeLeaf,
  fileUpdater,
  renewalRequest,
  renewalTime,
  scheduleWarnings,
} from '../../../ca/x509/renewal.ts';
import { storedPath, withoutFakes, x509KeyOf } from '../../../client/certificates/confirmed-ca.ts';
import { checkLists } from '../../../client/certificates/renewal.ts';
import { quorumRead } from '../../../client/quorum-read.ts';
import { isUnavailable } from '../../../client/retry-policy.ts';
import { publicKeyInfo } from '../../../formats/x509-key.ts';
import { serialText } from '../../../formats/x509-parts.ts';
import { allHosts } from '../../terminal/all-hosts.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { checkProgram } from '../../terminal/exec-program.ts';
import { updateOutput } from '../../terminal/output-file.ts';
import { visible } from '../../terminal/text.ts';
import { randomSerial } from './ca-key.ts';
import { clockWarnings, signInTime } from './clocks.ts';
import { findManagedCa, type ManagedCa } from './managed.ts';
import { Reload } from './reload.ts';
import { readBytes } from './x509-files.ts';

export interface RenewOptions {
  readonly ca?: string;
  readonly days?: number;
  readonly force?: boolean;
  readonly exec?: string;
  readonly meta?: string;
}

/** Returns the IDs of the CAs whose key signed the certificate. Any member can reuse a CA's name. */
async function signersOf(host: ControlClient, leaf: SignedCertificate): Promise<string[]> {
  return (await host.invoke('GET /v1/ca'))
    .filter(({ suite, publicKey, isRetired }) => {
      if (isRetired || (suite !== 'ed25519' && suite !== 'ecdsa-p256')) return false;
      return !signatureProblem(
        leaf,
        publicKeyInfo({ suite, groupKey: Buffer.from(publicKey, 'hex') }),
      );
    })
    .map(({ keyId }) => keyId)
    .sort();
}

async function findIssuer(
  context: Context,
  file: string,
  leaf: SignedCertificate,
  options: RenewOptions,
): Promise<ManagedCa> {
  const client = await context.client({ waitForStart: true });
  const [name, other] =
    options.ca === undefined
      ? await withoutFakes(
          client,
          await quorumRead(client, (host) => signersOf(host, leaf), String),
        )
      : [options.ca];
  if (other !== undefined) {
    throw new BzzzError('CONFLICT', `several CAs have the key that signed ${file}`, {
      hint: 'choose one with --ca',
    });
  }
  const ca = name === undefined ? undefined : await findManagedCa(context, name, options.meta);
  if (ca?.format.verifyCertificate(leaf.encoded)) return ca;
  const issuer = ca ? `CA ${ca.key.name}` : 'a managed CA that you can use';
  throw new BzzzError('NOT_FOUND', `${file} was not issued by ${issuer}`, {
    why: `its issuer is "${subjectText(leaf.issuer)}"`,
    hint: 'list the CAs with `bzzz cert ls`, or convert a key with `bzzz cert adopt`',
  });
}

/** Runs while the file is locked, so that concurrent commands renew it only once. */
async function renewLocked(
  context: Context,
  file: string,
  options: RenewOptions,
  reload: Reload | undefined,
  before: Uint8Array,
  write: (bytes: Uint8Array) => Promise<void>,
) {
  const leaf = decodeLeaf(before, file);
  const update = fileUpdater(before, file, leaf);
  const isNeeded = options.force === true || Date.now() >= renewalTime(leaf);
  const unchanged = (...warnings: readonly string[]) => ({
    renewed: false,
    certificate: leaf,
    warnings,
  });
  let ca: ManagedCa;
  try {
    ca = await findIssuer(context, file, leaf, options);
    await checkLists(ca, await allHosts(context), leaf);
  } catch (thrown) {
    const error = toBzzzError(thrown);
    const isOutage = isUnavailable(error) || error.code === 'NO_QUORUM' || error.code === 'TIMEOUT';
    if (isNeeded || !isOutage) throw thrown;
    return unchanged(`cannot check whether the certificate is revoked: ${error.message}`);
  }
  if (!isNeeded) return unchanged();
  const request = renewalRequest(leaf, options.days);
  const draft = draftLeaf(x509KeyOf(ca), await storedPath(ca), request, randomSerial(), Date.now());
  const unrecorded = (await reload?.expect(serialText(leaf.serial))) ?? [];
  const clocks = clockWarnings(ca.client, draft.certificate);
  const signed = await signInTime(context, draft.certificate, clocks, () => ca.sign(draft.message));
  await write(update(signed, draft.intermediates));
  const warnings = [...draft.warnings, ...clocks, ...unrecorded];
  return { ...draft, warnings, renewed: true };
}

/** @returns the exit code. */
export async function renew(
  context: Context,
  file: string,
  args: readonly string[],
  options: RenewOptions,
): Promise<number> {
  const program = options.exec === undefined ? undefined : { name: options.exec, args };
  if (file === '-' || (program === undefined && args.length > 0)) {
    throw new BzzzError('BAD_USAGE', '`bzzz cert renew` needs exactly one named file', {
      hint: 'run it once for each certificate file',
    });
  }
  if (program) await checkProgram(program, context.io.env.PATH);
  // Unlike the read under the lock, this explains a missing or oversized file.
  await readBytes(context, file, 'certificate');
  const hint = 'check the permissions of the file and its directory';
  const reload = program && new Reload(context, file, program);
  const outcome = await updateOutput(context, file, { hint }, (before, write) =>
    renewLocked(context, file, options, reload, before ?? new Uint8Array(), write),
  );
  const { renewed, certificate } = outcome;
  const warnings = [...outcome.warnings, ...scheduleWarnings(certificate, Date.now())];
  context.warn(warnings);
  context.result(
    {
      renewed,
      ...leafSummary(certificate),
      due: timeText(renewalTime(certificate)),
      warnings,
      file,
    },
    ({ serial, expires, due }) =>
      renewed
        ? `renewed ${visible(file)}: serial ${serial}, expires ${expires}\n`
        : `${visible(file)} is not due for renewal until ${due}\n`,
    () => (renewed ? [file] : []),
  );
  const failure = await reload?.run(serialText(certificate.serial), () => {
    if (!renewed)
      context.inform('running the --exec program, which has not loaded this certificate yet');
  });
  if (!failure) return 0;
  context.io.err.write(
    `error: ${visible(file)} was renewed, but the --exec program failed (${failure}); fix it, then run this command again\n`,
  );
  return 1;
}
