/**
 * Implements `cert adopt`, which makes an existing key a managed certificate authority (CA). It
 * checks all files, proposes the key change, and then uploads the files. Each step is idempotent.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { UPDATES_LIST_COPY } from '../../../base/previous-release.ts';
import { adoptChain, checkEarlierLists, readEarlierList } from '../../../ca/key/adoption.ts';
import { type FormatKey, formatOf } from '../../../ca/key/format.ts';
import {
  type Issuance,
  kindOf,
  parseCaUrl,
  rejectForSsh,
  rulesFor,
} from '../../../ca/key/setup.ts';
import { PAGE } from '../../../ca/service/messages.ts';
import type { SignedList } from '../../../ca/state/revocations.ts';
import { CA_LIMITS, type Chain } from '../../../ca/types.ts';
import { decodeCertificates, decodeOne } from '../../../ca/x509/pem.ts';
import { isX509Key, type X509Key } from '../../../ca/x509/templates.ts';
import { caFromJson, caToJson } from '../../../mpc/ca-json.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { confirm, requireName } from '../../terminal/confirm.ts';
import type { Context } from '../../terminal/context.ts';
import { checkOneStdin } from '../../terminal/input.ts';
import { whileAwaitingConsent } from '../texts/key-changes.ts';
import { reportConfirmation } from '../texts/key-result.ts';
import { type CaKey, findCaKey } from './ca-key.ts';
import { readClusterCopy } from './cluster-copy.ts';
import { asManagedCa } from './managed.ts';
import { revokeTargets } from './revoke-targets.ts';
import { readCertificateFile } from './serials.ts';
import { confirmedCa, describeCa } from './show.ts';
import { printSummary, readBytes, readCertificates } from './x509-files.ts';

export interface AdoptOptions extends Issuance {
  readonly caCert?: string;
  readonly crl?: readonly string[];
  readonly url?: string;
  readonly yes?: string;
}

interface Adoption {
  readonly key: FormatKey;
  readonly chain?: Chain | undefined;
  readonly lists: readonly SignedList[];
  readonly warnings: readonly string[];
  /** Whether the adoption may undo earlier revocations. */
  readonly mayLackLists?: boolean;
}

async function readCrl(context: Context, key: X509Key, path: string): Promise<SignedList> {
  const bytes = await readBytes(context, path, 'revocation list');
  const list = readEarlierList(key, decodeOne(bytes, path, 'revocation list').encoded, path);
  if (list !== undefined) return list;
  throw new BzzzError('BAD_USAGE', `${path} is not a revocation list of key ${key.name}`, {
    why: 'it was modified, or has another key or name than the CA certificate',
    hint: "specify this CA's latest list",
  });
}

/** Whether the file has a later certificate for the same key. It may be missing or unrelated. */
async function hasRenewal(context: Context, file: string, storedPem: string): Promise<boolean> {
  const [old] = decodeCertificates(Buffer.from(storedPem), "the CA's chain");
  const all = await readCertificates(context, file).catch(() => []);
  return all.some(
    (one) => old && equalBytes(one.publicKey, old.publicKey) && one.until > old.until,
  );
}

async function x509Adoption(
  context: Context,
  found: CaKey,
  options: AdoptOptions,
): Promise<Adoption> {
  const { client, view, name } = found;
  const url = options.url === undefined ? {} : { url: parseCaUrl(options.url) };
  const stored = view.ca && (await confirmedCa(client, view.keyId));
  const config = view.ca && caFromJson(view.ca);
  const current = config?.kind === 'x509' ? config : undefined;
  const base = { ...found, keyId: view.keyId, isAdopted: stored?.isAdopted ?? true, ca: current };
  const file = options.caCert ?? `${name}.crt`;
  const explain = (thrown: unknown): never => {
    if (toBzzzError(thrown).code !== 'NOT_FOUND') throw thrown;
    const hint =
      "specify the key's CA certificate with --ca-cert; for a new root CA, use `bzzz cert init`";
    throw new BzzzError('NOT_FOUND', `CA certificate ${file} not found`, { hint });
  };
  const { ca, chain } =
    current &&
    stored?.chain &&
    options.caCert === undefined &&
    !(await hasRenewal(context, file, stored.chain.pem))
      ? { ca: current, chain: undefined }
      : adoptChain(base, await readCertificates(context, file).catch(explain), file, Date.now());
  const key = { ...base, ca: { ...ca, ...url } };
  const copy = await readClusterCopy(client, key);
  const lists = [...copy.lists];
  for (const path of options.crl ?? []) lists.push(await readCrl(context, key, path));
  const warnings = [...copy.warnings, ...checkEarlierLists(key, lists, Date.now())];
  if (!stored?.chain) {
    if (lists.length > 0)
      warnings.push(
        `earlier certificates keep their CRL URL, so keep publishing the list there with \`bzzz cert revoke --ca ${name} --crl FILE\``,
      );
  } else if (chain && chain.until < Date.parse(stored.chain.until)) {
    warnings.push(`the stored CA certificate lasts longer than ${file}, so it is kept`);
  }
  if (current?.url !== undefined && current.url !== key.ca.url)
    warnings.push(`earlier certificates get their CRL from ${current.url}, so keep it reachable`);
  const mayLackLists = !stored?.chain && lists.length === 0;
  return { key, chain, lists, warnings, mayLackLists };
}

function sshAdoption(found: CaKey, { caCert, crl, url }: AdoptOptions): Adoption {
  rejectForSsh({ '--ca-cert': caCert, '--crl': crl, '--url': url });
  const { keyId, ca } = found.view;
  const warning = `earlier revocations are not imported; repeat them with \`bzzz cert revoke --ca ${found.name} --serial NUMBER\` before you replace the servers' RevokedKeys file`;
  const key = { ...found, keyId, isAdopted: true, ca: { kind: 'ssh' } } as const;
  return { key, lists: [], warnings: ca ? [] : [warning] };
}

/** Returns the CA's end-entity certificates in the files, which may also have their chains. */
async function readIssued(context: Context, key: FormatKey, paths: readonly string[]) {
  const format = formatOf(key);
  const isIssued = (certificate: Uint8Array): boolean => {
    const message = format.verifyCertificate(certificate);
    const leaf =
      message && message.length <= CA_LIMITS.certificateBytes && format.readLeaf(message);
    return leaf ? format.isSerial(leaf.serial) : false;
  };
  const all: Uint8Array[] = [];
  for (const path of paths) {
    const issued = (await readCertificateFile(context, path)).encoded.filter(isIssued);
    if (issued.length === 0) {
      throw new BzzzError(
        'BAD_USAGE',
        `${path} has no certificate that CA ${key.name} can manage`,
        {
          why: 'it needs an end-entity certificate from this CA, with a serial number that can be revoked',
          hint: "leave the file out; the CA's own certificate belongs in --ca-cert",
        },
      );
    }
    all.push(...issued);
  }
  return all;
}

async function propose(
  context: Context,
  client: ControlClient,
  key: FormatKey,
  allow: readonly string[],
) {
  const times = context.sessionTimeouts();
  const request = client.invoke('POST /v1/ca/{key}/adopt', {
    path: { key: key.keyId },
    body: { ca: caToJson(key.ca), allow, timeoutMs: times.server },
    timeoutMs: times.client,
  });
  return whileAwaitingConsent(context, client, key.keyId, request).catch((thrown: unknown) => {
    if (['SESSION_EXPIRED', 'INTERRUPTED', 'TIMEOUT'].includes(toBzzzError(thrown).code))
      context.warn([
        'if the change is approved later, run this command again to finish the adoption',
      ]);
    throw thrown;
  });
}

async function upload(
  client: ControlClient,
  { key, chain }: Adoption,
  issued: readonly Uint8Array[],
) {
  const send = (verb: 'chain' | 'import', all: readonly Uint8Array[]) =>
    client.invoke(`POST /v1/ca/{key}/${verb}`, {
      path: { key: key.keyId },
      body: { certificates: all.map((one) => one.toBase64()) },
    });
  if (chain !== undefined) await send('chain', chain.certificates);
  const largest = issued.reduce((most, { length }) => Math.max(most, length), 1);
  const step = Math.min(PAGE.items, Math.ceil(PAGE.bytes / largest));
  for (let i = 0; i < issued.length; i += step) await send('import', issued.slice(i, i + step));
}

export async function adopt(
  context: Context,
  reference: string,
  files: readonly string[],
  options: AdoptOptions,
): Promise<void> {
  checkOneStdin([options.caCert, ...(options.crl ?? []), ...files]);
  const given = rulesFor(options);
  const found = await findCaKey(context, reference);
  const { client, view, name } = found;
  const before = view.allow ?? [];
  const allow = given.length > 0 ? given : before;
  const adoption =
    kindOf(name, allow) === 'ssh'
      ? sshAdoption(found, options)
      : await x509Adoption(context, found, options);
  const { key } = adoption;
  const issued = await readIssued(context, key, files);
  const removed = before.filter((rule) => !allow.includes(rule));
  const early = [...adoption.warnings, ...removed.map((rule) => `this replaces the rule ${rule}`)];
  context.warn(early);
  const text = `Key ${name} will sign only as a managed CA. This cannot be undone.\n`;
  const prompt = { text, subject: 'key', names: [name] } as const;
  if (adoption.mayLackLists) {
    const loss = `No revocation list was found. If this CA has one, specify it with --crl, or its revoked certificates become valid again.\n`;
    await requireName(context, options.yes, { ...prompt, text: text + loss });
  } else await confirm(context, options.yes, async () => (view.ca ? undefined : prompt));

  const warnings = [...(await propose(context, client, key, allow)).warnings];
  const changed = await findCaKey(context, key.keyId);
  const ca = asManagedCa(changed);
  if (ca === undefined) throw new BzzzError('CONFLICT', `key ${name} did not become a managed CA`);
  // Certificates may have been revoked while the change was waiting for approval.
  const latest =
    UPDATES_LIST_COPY && isX509Key(key) ? (await readClusterCopy(client, key)).lists : [];
  for (const { encoded } of [...adoption.lists, ...latest]) {
    const body = { list: encoded.toBase64() };
    await client.invoke('POST /v1/ca/{key}/lists', { path: { key: key.keyId }, body });
  }
  // The chain follows the lists, because holders sign no list until they have it.
  await upload(client, adoption, issued);
  warnings.push(...(await revokeTargets(context, ca, [])).warnings);
  await reportConfirmation(context, client, changed.view);
  const result = await confirmedCa(client, key.keyId);
  printSummary(context, undefined, {
    ...describeCa(result).summary,
    certificates: result.usage.rows,
    warnings: context.json ? [...early, ...warnings] : warnings,
  });
}
