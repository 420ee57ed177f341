/**
 * Implements `cert revoke` for unmanaged keys. Under the file's lock, it merges the certificate
 * revocation list (CRL) with the cluster's copy, adds serial numbers, increments the CRL number and
 * has the result signed. If another writer came first, it discards the result and starts again.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { backoff } from '../../../base/backoff.ts';
import { toHex } from '../../../base/bytes.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { limitText } from '../../../base/size-text.ts';
import { isInterchangeable } from '../../../ca/x509/chain.ts';
import { unmanagedCrlMessage } from '../../../ca/x509/crl.ts';
import {
  authorityKeyId,
  certifiedKeyId,
  extensionOf,
  subjectText,
  timeText,
} from '../../../ca/x509/fields.ts';
import { isSameName } from '../../../ca/x509/names.ts';
import {
  DAMAGED,
  decodeOne,
  invalidFile,
  replaceList,
  type SignedCertificate,
  signatureProblem,
} from '../../../ca/x509/pem.ts';
import { DerReader, der, readSequence, TAG } from '../../../formats/der.ts';
import { decode } from '../../../formats/x509-crl.ts';
import { EXTENSION } from '../../../formats/x509-ids.ts';
import { encodeTime, type RevocationList } from '../../../formats/x509-parts.ts';
import type { Context } from '../../terminal/context.ts';
import { updateOutput } from '../../terminal/output-file.ts';
import { type CaKey, validFor } from './ca-key.ts';
import { ClusterCopy } from './cluster-copy.ts';
import { type Authority, findAuthority, type IssuerOptions } from './issuer.ts';
import { integerBytes, issuedIn, parseSerials, rejectOwnSerial, serialHex } from './serials.ts';
import { printSummary, readBytes, readCertificates } from './x509-files.ts';

export interface RevokeOptions extends IssuerOptions {
  readonly crl: string;
  readonly serial?: readonly string[];
  readonly create?: boolean;
  readonly reset?: boolean;
  readonly days: number;
}

const CRL = 'revocation list';
/** Only writers of other files compete, and one of them wins each round. */
const RETRY = { attempts: 20, firstMs: 50, maxMs: 3_000 } as const;

/** Returns undefined if the file does not exist. */
export const readListFile = (context: Context, path: string): Promise<Uint8Array | undefined> =>
  readBytes(context, path, CRL).catch((thrown: unknown) => {
    if (thrown instanceof BzzzError && thrown.code === 'NOT_FOUND') return undefined;
    throw thrown;
  });

/** A missing file is an error, because clients would keep reading the list at the right path. */
export function checkListFile(
  { crl, create }: Pick<RevokeOptions, 'crl' | 'create'>,
  exists: boolean,
): void {
  if (exists && create === true) {
    throw new BzzzError('CONFLICT', `${crl} already exists`, {
      hint: 'remove --create to update the list',
    });
  }
  if (!exists && create !== true) {
    throw new BzzzError('NOT_FOUND', `revocation list ${crl} not found`, {
      hint: 'check the path, or add --create to create the file',
    });
  }
}

interface VerifiedList extends RevocationList {
  /** The encoded entries, keyed by {@link serialHex}. */
  readonly entries: ReadonlyMap<string, Uint8Array>;
  readonly number: bigint;
  /** The first of the CA certificates that has the list's issuer as its subject. */
  readonly ca: SignedCertificate;
}

/** @throws BAD_USAGE unless the key signed the list under the name of one of `cas`. */
function verifiedList(
  file: Uint8Array,
  path: string,
  key: CaKey,
  cas: readonly SignedCertificate[],
): VerifiedList {
  const foreign = (why: string): BzzzError =>
    new BzzzError('BAD_USAGE', `${path} is not a revocation list of key ${key.name}`, {
      why,
      hint: 'specify the latest list that `bzzz cert revoke` wrote for this CA',
    });
  const signed = decodeOne(file, path, CRL);
  if (signatureProblem(signed, key.publicKey) !== undefined) {
    throw foreign('it was modified, or another key signed it');
  }
  const list = decode({ ...key, message: signed.body });
  const revoked = readSequence(list?.revoked ?? der(TAG.sequence), Number.POSITIVE_INFINITY);
  if (list === undefined || revoked === undefined) throw invalidFile(path, CRL, DAMAGED);
  const ca = cas.find(({ subject }) => isSameName(subject, list.issuer));
  if (ca === undefined) throw foreign(`its issuer is ${subjectText(list.issuer)}`);
  const serialOf = (entry: Uint8Array): string => serialHex(new DerReader(entry).any().content);
  const number = new DerReader(extensionOf(list, EXTENSION.crlNumber) ?? new Uint8Array());
  return {
    ...list,
    entries: new Map(revoked.map(({ content, encoded }) => [serialOf(content), encoded])),
    number: BigInt(`0x0${toHex(number.content(TAG.integer))}`),
    ca,
  };
}

/** What stays the same in every attempt. */
interface Revocation {
  readonly options: RevokeOptions;
  readonly key: CaKey;
  readonly ca: SignedCertificate;
  readonly serials: readonly Uint8Array[];
}

/** Builds the next list from the file's list and the cluster's. */
function nextList(
  { options, key, ca, serials }: Revocation,
  local: VerifiedList | undefined,
  stored: readonly VerifiedList[],
) {
  const earlier = [...stored, ...(local === undefined ? [] : [local])];
  const known = new Map(earlier.flatMap((list) => [...list.entries]));
  const entries = new Map(options.reset === true ? [] : known);
  const restored = entries.size - (local?.entries.size ?? 0);
  const validity = validFor(options.days);
  const added: string[] = [];
  for (const serial of serials) {
    const id = serialHex(serial);
    if (entries.has(id)) continue;
    const entry = der(TAG.sequence, der(TAG.integer, serial), encodeTime(validity.from));
    entries.set(id, known.get(id) ?? entry);
    added.push(id);
  }
  const number = earlier.reduce((max, list) => (list.number > max ? list.number : max), 0n) + 1n;
  const updated = [
    authorityKeyId(certifiedKeyId(ca)),
    { id: EXTENSION.crlNumber, critical: false, value: der(TAG.integer, integerBytes(number)) },
  ];
  const kept = local?.extensions.filter(({ id }) => updated.every((one) => one.id !== id)) ?? [];
  const list = { ...validity, issuer: ca.subject, extensions: [...updated, ...kept] };
  const body = unmanagedCrlMessage(key, list, [...entries.values()]);
  // Holders do not parse larger messages.
  if (body.length > LIMITS.signMessageBytes) {
    throw new BzzzError('TOO_LARGE', `the revocation list is too long: ${entries.size} entries`, {
      why: `a list can have at most ${limitText(LIMITS.signMessageBytes)}`,
      hint: 'start again with --reset, and revoke only the certificates that have not expired',
    });
  }
  const dropped = [...known.keys()].filter((id) => !entries.has(id)).length;
  const warnings = [
    ...(restored > 0
      ? [`${options.crl} lacked ${counted(restored, 'revocation')}, now added from the cluster`]
      : []),
    ...(dropped > 0 ? [`--reset discarded ${counted(dropped, 'revocation')}`] : []),
  ];
  return { body, added, entries: entries.size, number, until: validity.until, warnings };
}

/**
 * Makes one attempt, while the file is locked.
 * @param added collects the new serial numbers, because a failed attempt may have saved them in the
 * cluster.
 * @returns undefined if the cluster's copy or the file changed in the meantime.
 */
async function publish(
  revocation: Revocation,
  before: Uint8Array | undefined,
  write: (bytes: Uint8Array) => Promise<void>,
  added: Set<string>,
) {
  const { options, key, ca } = revocation;
  checkListFile(options, before !== undefined);
  const verify = (bytes: Uint8Array): VerifiedList => verifiedList(bytes, options.crl, key, [ca]);
  const local = before && verify(before);
  const copy = new ClusterCopy(key.client, key.publicKey, ca.subject);
  const stored = await copy.read((bytes) => {
    try {
      return verify(bytes);
    } catch {
      return undefined; // `read` warns about it
    }
  });
  const list = nextList(revocation, local, stored.lists);
  const signed = await key.sign(list.body);
  try {
    const notSaved = await copy.write(signed, stored.heads);
    for (const serial of list.added) added.add(serial);
    await write(replaceList(before, signed));
    return { ...list, warnings: [...stored.warnings, ...list.warnings, ...notSaved] };
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'CONFLICT') return undefined;
    throw thrown;
  }
}

const otherNameWarnings = ({ key, file, usable }: Authority, ca: SignedCertificate): string[] =>
  usable
    .filter((other) => !isInterchangeable(other, ca))
    .map(
      ({ subject }) =>
        `${file} also certifies key ${key.name} as "${subjectText(subject)}", with a different name or key identifier; the list does not apply under it`,
    );

export async function revokeUnmanaged(
  context: Context,
  key: CaKey,
  files: readonly string[],
  options: RevokeOptions,
): Promise<void> {
  const path = options.crl;
  const typed = parseSerials(options.serial ?? []);
  // This first read only selects the CA certificate.
  const file = await readListFile(context, path);
  const authority = await findAuthority(context, options, 'cRLSign', key);
  const { usable } = authority;
  const ca = file === undefined ? usable[0] : verifiedList(file, path, key, usable).ca;
  rejectOwnSerial(typed, key, authority.all);
  const sources = [typed];
  for (const one of files)
    sources.push(issuedIn(await readCertificates(context, one), one, key, ca.subject));
  const revocation = { options, key, ca, serials: sources.flatMap(({ serials }) => serials) };

  const added = new Set<string>();
  const hint = 'check the path given to --crl';
  const attempt = () =>
    updateOutput(context, path, { hint }, (before, write) =>
      publish(revocation, before, write, added),
    );
  let list = await attempt();
  for (let count = 1; list === undefined; count++) {
    if (count === RETRY.attempts) {
      throw new BzzzError('CONFLICT', `${path} was not updated`, {
        why: `the list changed ${count} times while it was being signed`,
        hint: 'run the command again',
      });
    }
    context.inform('another command changed the list; signing it again');
    await sleep(Math.random() * backoff(count, RETRY.firstMs, RETRY.maxMs));
    list = await attempt();
  }

  const repeated = new Set(revocation.serials.map(serialHex).filter((one) => !added.has(one)));
  printSummary(context, path, {
    added: [...added],
    entries: list.entries,
    number: String(list.number),
    expires: timeText(list.until),
    warnings: [
      ...sources.flatMap(({ warnings }) => warnings),
      ...[...repeated].map((serial) => `serial number ${serial} was already revoked`),
      ...otherNameWarnings(authority, ca),
      ...list.warnings,
    ],
  });
}
