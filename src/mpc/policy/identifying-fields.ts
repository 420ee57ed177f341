/**
 * The fields of a parsed message that each signer records in its audit log, so that operators can
 * revoke or trace what a compromised requester has obtained. None of them may be secret.
 * @module
 */
import type { MessageFormat } from '../../formats/types.ts';

interface IdentifyingFields {
  /** The short fields by which the message is known. */
  readonly ids: readonly string[];
  /** Most important first. Lists come last, because they may continue in further audit rows. */
  readonly more: readonly string[];
}

const TOKEN_CALL = ['tokenCall', 'tokenFrom', 'tokenTo', 'tokenAmount'];

/** Undefined for a format that its summary and hash identify. */
export const IDENTIFYING_FIELDS: Readonly<Record<MessageFormat, IdentifyingFields | undefined>> = {
  'ssh-login': undefined,
  'ssh-cert': {
    ids: ['serial'],
    more: ['subjectKey', 'kind', 'from', 'until', 'id', 'principals'],
  },
  'ssh-sig': undefined,
  x509: {
    ids: ['serial', 'number'],
    more: ['subjectKey', 'kind', 'authority', 'from', 'until', 'issuer', 'subject', 'names'],
  },
  jws: { ids: ['jti'], more: ['exp', 'until', 'sub', 'subJson', 'iss', 'aud', 'claims'] },
  openpgp: undefined,
  minisign: undefined,
  'eth-tx': {
    ids: ['chain', 'nonce'],
    more: ['account', 'to', 'value', 'fee', 'call', ...TOKEN_CALL],
  },
  'eth-message': undefined,
  'eth-typed': { ids: ['chain', 'contract'], more: ['account', 'type', ...TOKEN_CALL, 'values'] },
  'sol-tx': { ids: ['blockhash'], more: ['account', 'value', 'fee', 'actions'] },
  'btc-tx': { ids: ['txid'], more: ['value', 'fee', 'changePaths', 'actions', 'change'] },
  digest: undefined,
  raw: undefined,
};
