/**
 * Implements `cert show`, and the output that `cert init` and `cert adopt` share with it. The saved
 * file becomes a trust anchor, so it is verified against a quorum read of the CA's configuration.
 * @module
 */

import { X509Certificate } from 'node:crypto';
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { AuthorityView } from '../../../ca/api-schemas.ts';
import { servesAcme } from '../../../ca/key/setup.ts';
import { subjectText, timeText } from '../../../ca/x509/fields.ts';
import { decodeCertificates, pemChain } from '../../../ca/x509/pem.ts';
import { verifiedPath } from '../../../ca/x509/profile.ts';
import { caPublicKey, crlUrlOf, isX509Key } from '../../../ca/x509/templates.ts';
import { sshFingerprint, sshKeyBlob } from '../../../formats/ssh-key.ts';
import { readCertificate } from '../../../formats/x509-cert.ts';
import { sshPublicKey } from '../../../mpc/keys/public-formats.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { requireSafeOverwrite, writeOutput } from '../../terminal/output-file.ts';
import { prepareOutput } from '../../terminal/stream-files.ts';
import { noteIfUnconfirmed } from '../../terminal/unconfirmed.ts';
import { keyOfView } from './managed.ts';
import { openOutput, printSummary, type Summary } from './x509-files.ts';

export const confirmedCa = (client: ControlClient, key: string): Promise<AuthorityView> =>
  client.invoke('GET /v1/ca/{key}', { path: { key } });

/**
 * Returns the file that clients trust, and the facts to print.
 * @throws NOT_FOUND; BAD_REQUEST or BAD_USAGE if the host sent a false certificate.
 */
export function describeCa(view: AuthorityView): { text: string; summary: Summary } {
  const { name, keyId, allow: rules, chain, list } = view;
  const key = keyOfView(view);
  const status = list && { revoked: list.entries, listExpires: list.until.replace('.000', '') };
  if (!isX509Key(key)) {
    const fingerprint = sshFingerprint(sshKeyBlob(key.groupKey));
    const summary = {
      name,
      keyId,
      fingerprint,
      rules,
      listPath: `/ca/${keyId}/revoked`,
      ...status,
    };
    return { text: sshPublicKey(key.groupKey, name), summary };
  }
  if (chain === null) {
    throw new BzzzError('NOT_FOUND', `CA ${name} has no CA certificate yet`, {
      hint: `repeat the command that ${view.isAdopted ? 'adopted' : 'created'} it`,
    });
  }
  const sent = decodeCertificates(Buffer.from(chain.pem), "the host's response");
  const path = verifiedPath(
    key,
    sent.map(({ encoded }) => encoded),
    Date.now(),
  );
  const crlUrl = crlUrlOf(key);
  return {
    text: pemChain(path.map(({ encoded }) => encoded)),
    summary: {
      name,
      keyId,
      subject: subjectText(key.ca.subject),
      fingerprint: new X509Certificate(path[0].encoded).fingerprint256,
      expires: timeText(Math.min(...path.map(({ until }) => until))),
      rules,
      ...(key.ca.nameConstraints && { nameConstraints: key.ca.nameConstraints }),
      ...(servesAcme(rules) && { directoryUrl: `${key.ca.url}/acme/${name}/directory` }),
      ...(crlUrl && { crlUrl }),
      ...status,
    },
  };
}

/**
 * Checks the destination, and returns the function that writes to it.
 * @param view the CA, if it exists yet. Only its own earlier file may be replaced.
 */
export async function openCaOutput(
  context: Context,
  out: string,
  kind: 'x509' | 'ssh',
  view: AuthorityView | undefined,
): Promise<(text: string, summary: Summary) => Promise<void>> {
  await prepareOutput(context, out, { secret: false });
  const key = view && keyOfView(view);
  if (kind === 'x509' || out === '-') {
    const isOwn = (body: Uint8Array): boolean => {
      const old = readCertificate(body)?.publicKey;
      return (
        old !== undefined &&
        key !== undefined &&
        isX509Key(key) &&
        equalBytes(old, caPublicKey(key))
      );
    };
    // The other certificates in an intermediate's file are its chain, which is written again.
    const isRoot = view?.ca.kind === 'x509' && view.ca.root === undefined;
    return openOutput(context, out, 'certificate', isOwn, isRoot);
  }
  const own = key && sshPublicKey(key.groupKey, key.name);
  const why = "the file contains something other than this CA's public key";
  await requireSafeOverwrite(context, out, ({ head }) => Buffer.from(head).toString() === own, {
    why,
  });
  return async (text, summary) => {
    await writeOutput(context, out, Buffer.from(text));
    printSummary(context, out, summary);
  };
}

export async function show(context: Context, key: string, out: string | undefined): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const view = await confirmedCa(client, key);
  const { text, summary } = describeCa(view);
  if (out === undefined) printSummary(context, undefined, summary);
  else {
    const write = await openCaOutput(context, out, view.ca.kind, view);
    await write(text, summary);
  }
  await noteIfUnconfirmed(context, client);
}
