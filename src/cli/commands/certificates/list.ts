/**
 * Implements `cert ls`, which lists the managed certificate authorities (CAs) or their certificates.
 * @module
 */
import { callerText } from '../../../base/caller-text.ts';
import { BzzzError, ERRORS } from '../../../base/errors.ts';
import type { AuthorityView, CertificateEntry } from '../../../ca/api-schemas.ts';
import type { Filter } from '../../../ca/service/messages.ts';
import { isSshSerial } from '../../../ca/ssh/list.ts';
import { isX509Serial } from '../../../ca/x509/crl.ts';
import { findCertificates } from '../../../client/certificates/inventory.ts';
import { quorumRead } from '../../../client/quorum-read.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { durationMs } from '../../terminal/duration.ts';
import { namesOrIds } from '../../terminal/host-names.ts';
import { clip, table } from '../../terminal/text.ts';
import { parseSerials, serialHex } from './serials.ts';
import { confirmedCa } from './show.ts';

export interface ListOptions {
  readonly ca?: string;
  readonly expiring?: string;
  readonly name?: string;
  readonly user?: string;
  readonly serial?: string;
  readonly all?: boolean;
}

type Row = CertificateEntry & { readonly ca: string };

const allCas = (client: ControlClient): Promise<readonly AuthorityView[]> =>
  quorumRead(
    client,
    (host) => host.invoke('GET /v1/ca'),
    (all) => all.map(({ keyId, name, ca }) => `${keyId} ${name} ${ca.kind}`).sort(),
  );

function statusOf({ ca, chain, list, isRetired, isWaiting }: AuthorityView): string {
  if (isRetired) return 'retired';
  if (isWaiting) return 'restored';
  if (list === null || (ca.kind === 'x509' && chain === null)) return 'incomplete';
  if (chain && Date.parse(chain.until) < Date.now()) return 'expired';
  return Date.parse(list.until) < Date.now() ? 'list expired' : 'active';
}

const casText = (context: Context, all: readonly AuthorityView[]): string =>
  table(
    ['NAME', 'KIND', 'STATUS', 'CERTIFICATES', 'REVOKED', 'EXPIRES', 'URL'],
    all.map((one) => [
      one.name,
      one.ca.kind,
      statusOf(one),
      String(one.usage.rows),
      String(one.list?.entries ?? 0),
      one.chain?.until.slice(0, 10) ?? '-',
      (one.ca.kind === 'x509' && one.ca.url) || '-',
    ]),
    context.tableWidth,
  );

/** Only names and callers are shortened, because users copy serial numbers. */
function rowsText(context: Context, rows: readonly Row[], hasManyCas: boolean): string {
  const cell = (text: string, width: number): string => clip(text, context.full ? 1_000 : width);
  const first = hasManyCas ? 0 : 1;
  const cellsOf = (row: Row): readonly string[] => [
    row.ca,
    cell(row.serial, 42),
    `${row.until.slice(0, 16)}Z`,
    `${row.state}${row.isDisputed ? ',disputed' : ''}`,
    cell(
      row.source === 'manual' && row.by !== '' ? callerText(row.by, 'reported') : row.source,
      24,
    ),
    cell(row.names.join(',') || row.subject, 60),
  ];
  const head = ['CA', 'SERIAL', 'EXPIRES', 'STATE', 'REQUESTER', 'NAMES'];
  return table(
    head.slice(first),
    rows.map((row) => cellsOf(row).slice(first)),
    Infinity,
  );
}

/** Returns undefined if the text cannot be a serial number of this kind of CA. */
function serialFor({ ca }: AuthorityView, text: string): string | undefined {
  if (ca.kind === 'ssh') return isSshSerial(text.trim()) ? text.trim() : undefined;
  const serial = parseSerials([text]).serials.map(serialHex).join();
  return isX509Serial(serial) ? serial : undefined;
}

function filterOf({ name, user, expiring, all }: ListOptions): Filter {
  const now = Date.now();
  const expiresBefore =
    expiring === undefined ? undefined : now + durationMs('--expiring', expiring);
  return { name, user, expiresBefore, expiresAfter: all ? undefined : now };
}

/** @returns the exit code. */
export async function list(context: Context, options: ListOptions): Promise<number> {
  const filter = filterOf(options);
  const client = await context.client({ waitForStart: true });
  const { ca, expiring, name, user, serial: typed, all } = options;
  const cas = ca === undefined ? await allCas(client) : [await confirmedCa(client, ca)];
  if ((ca ?? expiring ?? name ?? user ?? typed ?? all) === undefined) {
    const ids = (): readonly string[] => cas.map(({ keyId }) => keyId);
    context.result(cas, () => casText(context, cas), ids);
    context.inform('to list certificates, add --ca NAME or --all');
    return 0;
  }
  const searched = cas.filter((one) => typed === undefined || serialFor(one, typed));
  if (searched.length === 0 && cas.length > 0) {
    throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(typed)} for --serial`, {
      hint: 'specify one serial number, in hex for X.509 and in decimal for SSH',
    });
  }
  const nameOf = await namesOrIds(context, client);
  const certificates: Row[] = [];
  const warnings: string[] = [];
  let isComplete = true;
  for (const one of searched) {
    const serial = typed && serialFor(one, typed);
    const found = await findCertificates(client, one.keyId, { ...filter, serial });
    for (const entry of found.entries)
      if (!(expiring && entry.state === 'revoked')) certificates.push({ ca: one.name, ...entry });
    if (found.silent.length > 0)
      warnings.push(`CA ${one.name}: no response from ${found.silent.map(nameOf).join(', ')}`);
    if (!found.isComplete)
      warnings.push(`CA ${one.name}: too few hosts responded, so certificates may be missing`);
    isComplete &&= found.isComplete;
  }
  if (certificates.some(({ state }) => state === 'possibly-issued'))
    warnings.push(
      'possibly-issued: a holder agreed to sign, so the requester may have the certificate',
    );
  if (certificates.some(({ isDisputed }) => isDisputed))
    warnings.push(
      'disputed: hosts disagree about the certificate; if that persists, one is faulty',
    );
  context.result(
    { certificates, isComplete, warnings },
    () => rowsText(context, certificates, ca === undefined),
    () => certificates.map((row) => row.serial),
  );
  context.warn(warnings);
  return isComplete ? 0 : ERRORS.NO_QUORUM.exit;
}
