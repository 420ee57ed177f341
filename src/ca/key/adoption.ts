/**
 * Derives a managed CA's configuration from its existing certificate, and checks its earlier
 * revocation lists. An adoption is permanent, so these checks come before the proposal. Pure.
 * @module
 */
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { limitText } from '../../base/size-text.ts';
import { DerReader, TAG } from '../../formats/der.ts';
import { readRevocationList } from '../../formats/x509-crl.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { caToJson } from '../../mpc/ca-json.ts';
import type { X509CaConfig } from '../../mpc/types.ts';
import { listTime, readList, type SignedList } from '../state/revocations.ts';
import { CA_LIMITS, type Chain } from '../types.ts';
import { isRoot, type Path, pathsFrom } from '../x509/chain.ts';
import { certifiedKeyId, extensionOf, subjectText } from '../x509/fields.ts';
import { x509Format } from '../x509/format.ts';
import { comparableName, isSameName } from '../x509/names.ts';
import { readSigned, type SignedCertificate, signatureProblem } from '../x509/pem.ts';
import { caPublicKey, type X509Key } from '../x509/templates.ts';

const unusable = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, { hint });

function configOf([own, ...above]: Path, file: string): X509CaConfig {
  const top = above.at(-1) ?? own;
  if (!isRoot(top)) {
    const hint = `append the certificate of "${subjectText(top.issuer)}" to the file`;
    throw unusable(`the chain in ${file} does not reach a root`, hint);
  }
  const root = top === own ? {} : { root: sha256(top.publicKey) };
  return { kind: 'x509', subject: own.subject, keyIdentifier: certifiedKeyId(own), ...root };
}

/**
 * Chooses the valid chain that lasts longest, from certificates in any order.
 * @param key has `ca` if it is managed already. The chain must then match it.
 * @throws BAD_USAGE, BAD_REQUEST.
 */
export function adoptChain(
  key: Omit<X509Key, 'ca'> & {
    readonly publicKey: Uint8Array;
    readonly ca: X509CaConfig | undefined;
  },
  all: readonly SignedCertificate[],
  file: string,
  wallMs: number,
): { readonly ca: X509CaConfig; readonly chain: Chain } {
  const own = all.filter(({ publicKey }) => equalBytes(publicKey, key.publicKey));
  const errors: BzzzError[] = [];
  const valid = pathsFrom(own, all).flatMap((path) => {
    try {
      const derived = configOf(path, file);
      const { ca = derived } = key;
      const encoded = path.map((one) => one.encoded);
      return { ca, chain: x509Format({ ...key, ca }).x509.verifyChain(encoded, wallMs) };
    } catch (thrown) {
      errors.push(toBzzzError(thrown));
      return [];
    }
  });
  if (new Set(valid.map(({ ca }) => JSON.stringify(caToJson(ca)))).size > 1) {
    const message = `${file} certifies key ${key.name} under several names, key identifiers or roots`;
    throw unusable(message, 'the choice is permanent, so specify a file with only one chain');
  }
  const [best] = valid.sort((a, b) => b.chain.until - a.chain.until);
  if (best !== undefined) return best;
  const hint = "specify the key's CA certificate with --ca-cert";
  throw errors[0] ?? unusable(`${file} has no certificate for key ${key.name}`, hint);
}

/**
 * Returns undefined unless the CA signed this CRL under its name.
 * @throws BAD_USAGE if it did, but the list cannot be merged. Ignoring it would undo revocations.
 */
export function readEarlierList(
  key: X509Key,
  der: Uint8Array,
  label: string,
): SignedList | undefined {
  const signed = readSigned(der);
  if (signed === undefined || signatureProblem(signed, caPublicKey(key))) return undefined;
  const issuer = readRevocationList(signed.body)?.issuer;
  if (issuer === undefined || !isSameName(issuer, key.ca.subject)) return undefined;
  const list = readList(x509Format(key), der);
  if (list !== undefined) return list;
  throw new BzzzError('BAD_USAGE', `a managed CA cannot continue ${label}`, {
    why: `it is a delta or indirect list, exceeds ${limitText(CA_LIMITS.listBytes)}, or has a serial number that is negative or over 20 bytes`,
    hint: withoutListsHint(key),
  });
}

/** Where the file store may have a list that the key signed under this name before its adoption. */
export function listCopyAddress(key: X509Key): string {
  const id = sha256(Buffer.concat([caPublicKey(key), Buffer.from(comparableName(key.ca.subject))]));
  return `ucxl://shared:crl@bzzz:ca/${toHex(id.subarray(0, 16))}.crl`;
}

const withoutListsHint = (key: X509Key): string =>
  `save the list, erase any copy with \`bzzz rm --purge ${listCopyAddress(key)}\`, adopt the key without --crl, and revoke the unexpired certificates again`;

function crlNumberOf({ encoded }: SignedList): bigint {
  const list = readRevocationList(readSigned(encoded)?.body ?? encoded);
  const value = list && extensionOf(list, EXTENSION.crlNumber);
  return value ? BigInt(`0x0${toHex(new DerReader(value).content(TAG.integer))}`) : 0n;
}

/** Returns the warnings about continuing these lists. @throws BAD_USAGE if they leave no room. */
export function checkEarlierLists(
  key: X509Key,
  lists: readonly SignedList[],
  wallMs: number,
): readonly string[] {
  const { size } = new Set(lists.flatMap(({ entries }) => [...entries.keys()]));
  const limit = CA_LIMITS.listEntries;
  if (size >= limit)
    throw unusable(
      `the lists have ${size} entries, and a managed CA stops at ${limit}`,
      withoutListsHint(key),
    );
  return [...new Set(lists.map(crlNumberOf))]
    .filter((number) => listTime(number) > wallMs)
    .map(
      (number) =>
        `the earlier CRL number ${number} is higher than those of the new lists, so clients may keep the earlier list until it expires`,
    );
}
