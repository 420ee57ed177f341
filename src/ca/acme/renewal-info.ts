/**
 * ACME renewal information (ARI, RFC 9773). It follows from the inventory and the revocation list.
 * @module
 */
import { serialText } from '../../formats/x509-parts.ts';
import type { CaState } from '../state/ca-state.ts';
import { type Entry, HOUR_MS, MINUTE_MS } from '../types.ts';
import { timeText } from '../x509/fields.ts';
import { renewalTime } from '../x509/renewal.ts';
import { caKeyId, isX509Key } from '../x509/templates.ts';
import { toBase64Url } from './jws.ts';
import { type AcmeResponse, jsonResponse, Problem } from './problem.ts';

/** Section 4.1: the authority key identifier and the serial number, each in base64url. */
export const CERTIFICATE_ID = /^([\w-]{1,128})\.([\w-]{1,32})$/;

const issuerIdOf = ({ key }: CaState): string => (isX509Key(key) ? toBase64Url(caKeyId(key)) : '');

export function certificateIdOf(state: CaState, { serial }: Entry): string {
  const signByte = /^[89a-f]/.test(serial) ? '00' : '';
  return `${issuerIdOf(state)}.${toBase64Url(Buffer.from(signByte + serial, 'hex'))}`;
}

export function findCertificate(state: CaState, id: string): Entry | undefined {
  const [, issuer, serial = ''] = CERTIFICATE_ID.exec(id) ?? [];
  if (issuer !== issuerIdOf(state)) return undefined;
  return state.inventory.bySerial(serialText(Buffer.from(serial, 'base64url')))[0];
}

/** @throws Problem. */
export function renewalInfo(state: CaState, id: string): AcmeResponse {
  if (!CERTIFICATE_ID.test(id)) throw new Problem('malformed', 'invalid certificate identifier');
  const entry = findCertificate(state, id);
  if (entry === undefined)
    throw new Problem('malformed', 'the host does not know this certificate', { status: 404 });
  const lifetime = entry.until - entry.from;
  // The window ends when the renewal is due. With a seven-day certificate, a client that runs daily
  // then renews before the hosts report it as overdue.
  const end = state.lists.state.entries.has(entry.serial) ? entry.from : renewalTime(entry);
  const start = end - Math.max(1, Math.floor(lifetime / 12_000)) * 1_000;
  const nextCheckMs = Math.max(MINUTE_MS, Math.min(lifetime / 24, 6 * HOUR_MS));
  return jsonResponse(
    { suggestedWindow: { start: timeText(start), end: timeText(end) } },
    { 'retry-after': String(Math.ceil(nextCheckMs / 1_000)) },
  );
}
