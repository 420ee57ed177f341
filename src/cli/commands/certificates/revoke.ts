/**
 * Implements `cert revoke`.
 * @module
 */

import { counted } from '../../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { decodeList } from '../../../ca/key/format.ts';
import { readList, type SignedList } from '../../../ca/state/revocations.ts';
import { DAY_MS, ROUTINE_REASONS } from '../../../ca/types.ts';
import { WARN_AT } from '../../../ca/warning-thresholds.ts';
import { timeText } from '../../../ca/x509/fields.ts';
import { replaceList } from '../../../ca/x509/pem.ts';
import { withoutFakes } from '../../../client/certificates/confirmed-ca.ts';
import { findCertificates, type Listing } from '../../../client/certificates/inventory.ts';
import { reportedCas, searchProblems, targetOf } from '../../../client/certificates/revoker.ts';
import type { Context } from '../../terminal/context.ts';
import { oneOf } from '../../terminal/input.ts';
import { updateOutput } from '../../terminal/output-file.ts';
import { fields, visible } from '../../terminal/text.ts';
import { findManagedCa, type ManagedCa } from './managed.ts';
import { revokeTargets } from './revoke-targets.ts';
import { type CertificateFile, namedTargets, readCertificateFile } from './serials.ts';
import { readBytes } from './x509-files.ts';

export interface RevokeFlags {
  readonly ca?: string;
  readonly crl?: string;
  readonly create?: boolean;
  readonly serial?: readonly string[];
  readonly name?: readonly string[];
  readonly user?: readonly string[];
  readonly reason?: string;
  readonly meta?: string;
}

/** Other CAs' commands take a serial number or a name in place of the file. */
function explainMissing(thrown: unknown): never {
  const { code, message } = toBzzzError(thrown);
  if (code !== 'NOT_FOUND') throw thrown;
  throw new BzzzError(code, message, {
    why: 'no such file or directory',
    hint: 'check the path, or use --ca KEY with --serial NUMBER or --name NAME',
  });
}

const usage = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, { hint });

/** A missing file is an error, because clients would keep reading the list at the right path. */
async function checkListFile(context: Context, path: string, create: boolean): Promise<void> {
  const bytes = await readBytes(context, path, 'revocation list').catch((thrown: unknown) => {
    if (toBzzzError(thrown).code !== 'NOT_FOUND') throw thrown;
    if (create) return undefined;
    throw new BzzzError('NOT_FOUND', `revocation list ${path} not found`, {
      hint: 'check the path, or add --create to create the file',
    });
  });
  if (bytes === undefined || !create) return;
  throw new BzzzError('CONFLICT', `${path} already exists`, {
    hint: 'remove --create to update the list',
  });
}

/** Any member can give a CA any subject, so only the signature identifies the issuer. */
async function issuerOf(context: Context, { path, encoded }: CertificateFile): Promise<ManagedCa> {
  const client = await context.client({ waitForStart: true });
  const { keyIds } = await reportedCas(client);
  const issuers: ManagedCa[] = [];
  const errors: unknown[] = [];
  for (const keyId of keyIds) {
    const ca = await findManagedCa(context, keyId).catch((error) => void errors.push(error));
    if (ca && encoded.some((one) => ca.format.verifyCertificate(one))) issuers.push(ca);
  }
  const real = await withoutFakes(
    client,
    issuers.map(({ key }) => key.keyId),
  );
  const [issuer, other] = issuers.filter(({ key }) => real.includes(key.keyId));
  if (other) throw usage(`${path} has certificates of several CAs`, 'select one with --ca');
  if (issuer) return issuer;
  const hint = 'list the CAs with `bzzz cert ls`, or convert the key with `bzzz cert adopt KEY`';
  throw errors[0] ?? usage(`${path} was not issued by a managed CA that you can use`, hint);
}

/** @throws NOT_FOUND if a name or user certainly has no certificate, because it may be mistyped. */
async function search({ client, key }: ManagedCa, options: RevokeFlags): Promise<Listing[]> {
  const listings: Listing[] = [];
  for (const option of ['name', 'user'] as const) {
    for (const value of options[option] ?? []) {
      const filter = { [option]: value.trim(), expiresAfter: Date.now() };
      const listing = await findCertificates(client, key.keyId, filter);
      listings.push(listing);
      if (listing.entries.length > 0 || !listing.isComplete) continue;
      const message = `CA ${key.name} has no unexpired certificate for --${option} ${value}`;
      throw new BzzzError('NOT_FOUND', message, {
        why: 'nothing was revoked',
        hint: `run \`bzzz cert ls --ca ${key.name}\` to list the certificates`,
      });
    }
  }
  return listings;
}

function listIn({ key, format }: ManagedCa, bytes: Uint8Array, path: string): SignedList {
  const list = readList(format, decodeList(key.ca.kind, bytes, path));
  if (list !== undefined) return list;
  const hint = 'specify an unmodified list of this CA, or a new file with --create';
  throw usage(`${path} is not a revocation list of CA ${key.name}`, hint);
}

async function revoke(
  context: Context,
  ca: ManagedCa,
  files: readonly CertificateFile[],
  options: RevokeFlags,
): Promise<void> {
  const { crl, meta } = options;
  const reason = ROUTINE_REASONS.find((one) => one === options.reason);
  const named = await namedTargets(ca, files, options.serial ?? []);
  const listings = await search(ca, options);
  const found = listings.flatMap(({ entries }) => entries);
  const targets = [...named.targets, ...found.filter((one) => !one.isDisputed).map(targetOf)];
  const update = (path: string) =>
    updateOutput(
      context,
      path,
      { hint: 'check the path given to --crl' },
      async (before, write) => {
        const merge = before && listIn(ca, before, path);
        const result = await revokeTargets(context, ca, targets, { meta, merge, reason });
        const { encoded } = result.list;
        await write(ca.format.x509 ? replaceList(before, encoded) : encoded);
        return result;
      },
    );
  const result = await (crl ? update(crl) : revokeTargets(context, ca, targets, { meta, reason }));

  const { list, added, lacking, copy } = result;
  const revoked = [...new Set(targets.map(({ serial }) => serial))];
  const warnings = [
    ...named.warnings,
    ...named.targets.flatMap(({ serial }) =>
      added.includes(serial) ? [] : `serial number ${serial} was already revoked`,
    ),
    ...(reason && ca.format.x509 && added.length < revoked.length
      ? ['--reason does not apply to certificates that were already revoked']
      : []),
    ...named.typed
      .filter((serial) => result.unknown.includes(serial))
      .map(
        (serial) =>
          `serial number ${serial} is not in the inventory; check that it is complete and in ${ca.format.x509 ? 'hex' : 'decimal'}`,
      ),
    ...(Date.now() - list.from > WARN_AT.listAgeDays * DAY_MS
      ? [
          `the list was not renewed since ${timeText(list.from)}, and expires at ${timeText(list.until)}; run \`bzzz doctor\` on the holders`,
        ]
      : []),
    ...result.warnings,
  ];
  context.warn(warnings);
  const disputed = found.filter(({ serial }) => !result.isRevoked(serial));
  const isComplete = listings.every((listing) => listing.isComplete);
  const problems = searchProblems(ca, isComplete, disputed);
  if (problems.length > 0) {
    const message = `revoked ${counted(revoked.length, 'certificate')}, but others may match`;
    throw new BzzzError(isComplete ? 'CONFLICT' : 'NO_QUORUM', message, {
      why: problems.join('; '),
      hint: 'run the command again when all hosts are online',
      details: { revoked, disputed: disputed.map(({ serial }) => serial), warnings },
    });
  }
  if (reason === undefined && added.length > 0 && ca.format.x509)
    context.inform(
      'give each server a new private key: the CA refuses the old one only until its revoked certificate expires',
    );
  const facts = {
    ca: ca.key.name,
    added,
    entries: list.entries.size,
    number: String(list.number),
    expires: timeText(list.until),
    copy,
  };
  const rows = Object.entries(facts).map(([name, value]): [string, string] => [
    name,
    [value].flat().join(', ') || 'none',
  ]);
  context.result(
    { ...facts, revoked, lacking, file: crl, warnings },
    () => fields(rows) + (crl ? `written to ${visible(crl)}\n` : ''),
    () => (crl ? [crl] : revoked),
  );
}

export async function revokeCommand(
  context: Context,
  paths: readonly string[],
  options: RevokeFlags,
): Promise<void> {
  const { ca: key, crl, name = [], user = [], serial = [] } = options;
  const selectors = [...name, ...user];
  if (options.reason !== undefined)
    oneOf('--reason', [...ROUTINE_REASONS, 'keyCompromise', 'unspecified'])(options.reason);
  if (crl === '-' || crl === '')
    throw usage('--crl must be a file', 'specify the path of the list');
  if (selectors.some((text) => text.trim() === ''))
    throw usage('--name and --user cannot be empty', 'check for an unset shell variable');
  if (crl !== undefined) await checkListFile(context, crl, options.create === true);
  else if (options.create) throw usage('--create needs --crl', 'specify the path of the list');
  else if (paths.length + serial.length + selectors.length === 0)
    throw usage(
      'nothing to revoke',
      'specify a certificate file, --serial, --name, --user or --crl',
    );

  const named = key === undefined ? undefined : await findManagedCa(context, key, options.meta);
  const files: CertificateFile[] = [];
  for (const path of paths)
    files.push(await readCertificateFile(context, path).catch(explainMissing));
  const ca = named ?? (files[0] && (await issuerOf(context, files[0])));
  if (ca === undefined) throw usage('no CA was specified', 'add --ca KEY, or a certificate file');
  return revoke(context, ca, files, options);
}
