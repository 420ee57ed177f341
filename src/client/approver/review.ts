/**
 * Decodes a pending request on the approver's machine, with the decoders that holders use. They
 * display attached content only if it matches the hash in the message.
 * @module
 */
import type { Subject } from '../../access/statements.ts';
import type { KeyId } from '../../base/brands.ts';
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { escapeText } from '../../base/escape.ts';
import { LIMITS } from '../../base/limits.ts';
import { describeRaw, rawMessage } from '../../formats/raw.ts';
import type { RequestSummary } from '../../formats/types.ts';
import { ECDSA_HASHES, PSBT_HASH } from '../../formats/types.ts';
import { pendingContent } from '../../mpc/api/approval-schemas.ts';
import { readSpend } from '../../mpc/policy/psbt-request.ts';
import { hashRequest } from '../../mpc/policy/request.ts';
import { parseOptions } from '../../mpc/policy/request-options.ts';
import { bitcoinDetails } from '../../mpc/review/bitcoin.ts';
import { decryptionSummary } from '../../mpc/review/decryption.ts';
import { type Detail, listRow, row } from '../../mpc/review/detail.ts';
import { requestDetails } from '../../mpc/review/message.ts';
import { falseResponse, type Pending, parseResponse, type Reviewed } from './requests.ts';

interface Content {
  readonly message?: Uint8Array | undefined;
  readonly shown?: Uint8Array | undefined;
}

interface Display {
  readonly what: RequestSummary;
  readonly details: readonly Detail[];
}

export type Review = Reviewed & Content & Display;

type SignSubject = Extract<Subject, { action: 'sign' }>;

function decryptionDisplay(
  subject: Exclude<Subject, { action: 'sign' | 'sign-list' | 'revoke' }>,
): Display {
  if (subject.action === 'decrypt') {
    const label = escapeText(subject.label);
    return {
      what: decryptionSummary(1, label),
      details: [row('label', label === '' ? '(none)' : label)],
    };
  }
  const stanzas = subject.shares.map(
    (share) => `-> X25519 ${Buffer.from(share).toString('base64').replace('=', '')}`,
  );
  return {
    what: decryptionSummary(stanzas.length, null),
    details: [
      listRow('stanzas', stanzas),
      row('warning', 'to tell which file this is, compare the stanzas with its first lines'),
    ],
  };
}

function signingDisplay(
  { clusterId, host, view }: Pending,
  subject: SignSubject,
  { message, shown }: Content,
): Display {
  const path = subject.path === undefined ? [] : [row('path', escapeText(subject.path))];
  if (message === undefined) {
    const text = `message with SHA-256 ${toHex(subject.messageHash)}`;
    const warning = 'the host has not sent the message; to approve it, supply a copy with --file';
    return { what: { form: 'raw', text, fields: {} }, details: [row('warning', warning), ...path] };
  }
  if (message.length > LIMITS.signMessageBytes) {
    const what = describeRaw(rawMessage(message, subject.messageHash));
    return { what, details: [row('note', 'the message is identical to your copy'), ...path] };
  }
  const groupKey = new Uint8Array(Buffer.from(view.key.groupKey, 'hex'));
  const key = { ...view.key, keyId: view.key.keyId as KeyId, groupKey, purpose: '' };
  if (subject.hash === PSBT_HASH) {
    const { parsed } = readSpend(key, message);
    return { what: parsed, details: bitcoinDetails(parsed) };
  }
  const hash = ECDSA_HASHES.find((name) => name === subject.hash);
  if (hash !== subject.hash) throw falseResponse(host, 'sent a request with an unknown hash');
  const options = parseOptions(key, { hash, path: subject.path });
  const request = hashRequest(key, { message, shown, options }, clusterId);
  return { what: request.parsed(), details: requestDetails(request) };
}

async function fetchContent({ host, view }: Pending, subject: SignSubject): Promise<Content> {
  const response = await host.unchecked('GET /v1/approvals/{id}/message', {
    path: { id: view.id },
  });
  const texts = parseResponse(host, pendingContent, response);
  // For a PSBT, the host has the request of its first input.
  const parts = subject.hash === PSBT_HASH ? [texts.shown] : [texts.message, texts.shown];
  const [message, shown] = parts.map((text) =>
    text === undefined ? undefined : new Uint8Array(Buffer.from(text, 'base64')),
  );
  if (message === undefined || message.length > LIMITS.signMessageBytes) return {};
  if (!equalBytes(sha256(message), subject.messageHash))
    throw falseResponse(host, 'sent a message that does not match the request');
  return { message, shown };
}

/**
 * @param copy the approver's own copy of the message. A message above 1 MiB needs one. Otherwise a
 * host could hide any message, by claiming that it is large.
 * @throws BAD_MESSAGE if the host lies; BAD_USAGE if `copy` is not the message.
 */
export async function reviewRequest(pending: Pending, copy?: Uint8Array): Promise<Review> {
  const { subject } = pending.request;
  if (copy && !(subject.action === 'sign' && equalBytes(sha256(copy), subject.messageHash))) {
    throw new BzzzError('BAD_USAGE', 'the file is not the message of this request', {
      why: `the file's SHA-256 hash is ${toHex(sha256(copy))}`,
      hint: `run \`bzzz session show ${pending.view.id}\`; --file applies only to raw signatures`,
    });
  }
  if (subject.action === 'revoke')
    throw new BzzzError('BAD_MESSAGE', 'the host lists a revocation, which needs no approval');
  if (subject.action === 'sign-list')
    throw falseResponse(pending.host, 'sent a request for a list of messages');
  if (subject.action !== 'sign')
    return { ...pending, ...decryptionDisplay(subject), isComplete: true };
  const content = { message: copy, ...(await fetchContent(pending, subject)) };
  const isComplete = content.message !== undefined;
  return { ...pending, ...content, ...signingDisplay(pending, subject, content), isComplete };
}
