/**
 * The requests that test/cluster/transit-api.test.ts sends to both Vault and bzzz, and the known
 * differences between their responses.
 */

/** In a body, these stand for a ciphertext or signature from the server that gets the request. */
export const CIPHERTEXT = '<ciphertext>';
export const BOUND = '<ciphertext with associated data>';
export const ED_SIGNATURE = '<ed signature>';
export const EC_SIGNATURE = '<ec signature>';
export const TEXT = 'aGk=';

/** `app` may use every key, `decrypter` only `data`, `signer` only `ed`, and `bystander` none. */
export type Client = 'app' | 'decrypter' | 'signer' | 'bystander' | 'anonymous' | 'invalid';

export interface Request {
  /** The method and the path after `/v1/`. */
  readonly line: string;
  /** A string is sent as it is. */
  readonly body?: unknown;
  readonly as?: Client;
  readonly headers?: Readonly<Record<string, string>>;
}

const get = (path: string, more?: Partial<Request>): Request => ({ line: `GET ${path}`, ...more });
const put = (path: string, body?: unknown, more?: Partial<Request>): Request => ({
  line: `PUT transit/${path}`,
  body,
  ...more,
});
/** One request for each set of fields, which are added to `base`. */
const each = (path: string, base: object, ...fields: readonly object[]): readonly Request[] =>
  fields.map((more) => put(path, { ...base, ...more }));

const plaintext = { plaintext: TEXT };
const ciphertext = { ciphertext: CIPHERTEXT };
const input = { input: TEXT };
const signed = { input: TEXT, signature: ED_SIGNATURE };
const digest = { input: Buffer.alloc(32, 7).toString('base64') };
const batch = (...items: readonly unknown[]) => ({ batch_input: items });
const partial = { partial_failure_response_code: 207 };

const VALID = {
  encrypt: put('encrypt/data', plaintext),
  datakey: put('datakey/plaintext/data', {}),
  wrapped: put('datakey/wrapped/data', {}),
  decrypt: put('decrypt/data', ciphertext),
  rewrap: put('rewrap/data', ciphertext),
  sign: put('sign/ed', input),
  verify: put('verify/ed', signed),
};
const WRITES = Object.values(VALID);
const by = (as: Client, ...requests: readonly Request[]): readonly Request[] =>
  requests.map((request) => ({ ...request, as }));
const withMethod = (method: string): readonly Request[] =>
  WRITES.map((request) => ({ ...request, line: request.line.replace('PUT', method) }));
const withHeader = (name: string, value: string): readonly Request[] =>
  WRITES.map((request) => ({ ...request, headers: { [name]: value } }));
const LOOKUP = get('auth/token/lookup-self');
const RENEWAL = { line: 'PUT auth/token/renew-self' };

/** Both servers must answer these with the same status and shape. */
export const SAME: readonly Request[] = [
  ...WRITES,
  ...withMethod('POST'),
  ...withHeader('x-vault-wrap-ttl', '0'),
  ...withHeader('content-type', 'application/x-www-form-urlencoded'),
  ...by('bystander', ...WRITES, get('transit/keys/data'), get('transit/keys/missing')),
  ...by('decrypter', ...WRITES, get('transit/keys/ed'), get('transit/keys/other')),
  ...by('decrypter', put('rewrap/other', ciphertext), put('encrypt/other', plaintext)),
  ...by('decrypter', put('encrypt/other', batch(plaintext, plaintext))),
  ...by('signer', ...WRITES, get('transit/keys/ed'), get('transit/keys/ec')),
  ...by('signer', get('transit/keys/data'), put('sign/ec', input), put('sign/ec', batch(input))),

  ...each(
    'encrypt/data',
    plaintext,
    { plaintext: '' },
    { plaintext: 1234 },
    { plaintext: 'aG\r\nk=\n' },
    { plaintext: 'not base64' },
    { plaintext: ['aGk='] },
    { plaintext: undefined },
    ...[0, 1, '0', '1', true, false, '', null, 2, -1, 'one', [1]].map((key_version) => ({
      key_version,
    })),
    ...[TEXT, '', null].map((associated_data) => ({ associated_data })),
    { context: '', nonce: '' },
    { context: null, nonce: null },
    { nonce: TEXT },
    { type: 'aes256-gcm96' },
    ...[false, 'false', '', null].map((convergent_encryption) => ({ convergent_encryption })),
    { batch_input: null },
    { batch_input: [] },
    partial,
  ),
  ...['', 'null', '[]', '"text"'].map((body) => put('encrypt/data', body)),
  ...each(
    'encrypt/data',
    {},
    batch(plaintext),
    batch(...Array(32).fill(plaintext)),
    batch({ ...plaintext, reference: 'a' }, { plaintext: '', reference: 'b', context: '' }),
    batch({ ...plaintext, associated_data: TEXT, key_version: 1 }),
    { ...batch(plaintext), plaintext: '' },
    batch({ plaintext: '!', reference: 'a' }, plaintext),
    batch(plaintext, { ...plaintext, key_version: 2 }),
    { ...batch(plaintext, { plaintext: '!' }), ...partial },
    { ...batch(plaintext, { plaintext: '!' }), partial_failure_response_code: '200' },
    { ...batch({ plaintext: '!' }), ...partial },
    { ...batch(plaintext), ...partial },
  ),

  ...each(
    'datakey/plaintext/data',
    {},
    ...[128, 256, 512, '512', 64, 'many'].map((bits) => ({ bits })),
  ),
  ...each('datakey/plaintext/data', {}, { context: '' }, { key_version: 1 }, { key_version: 2 }),
  ...['', 'null'].map((body) => put('datakey/plaintext/data', body)),

  ...each(
    'decrypt/data',
    ciphertext,
    { context: '', nonce: null },
    { ciphertext: BOUND, associated_data: TEXT },
    { ciphertext: BOUND },
    { associated_data: TEXT },
    ...['', null, undefined, TEXT, 'vault:v1:', 'vault:v1:!', 'vault:v1:AAAA', 'vault:vx:AAAA'].map(
      (value) => ({ ciphertext: value }),
    ),
  ),
  ...['decrypt/data', 'rewrap/data'].flatMap((path) =>
    each(
      path,
      {},
      batch({ ...ciphertext, reference: 'a' }, ciphertext),
      batch(ciphertext, { ciphertext: 'x', reference: 'b' }),
      batch({ ciphertext: 'vault:v1:AAAA' }),
      batch(),
    ),
  ),
  put('decrypt/data', { ...batch(ciphertext, { ciphertext: 'x' }), ...partial }),
  put('decrypt/data', batch({ ciphertext: BOUND, associated_data: TEXT }, { ciphertext: BOUND })),
  ...['decrypt/other', 'decrypt/missing', 'rewrap/other', 'rewrap/missing'].map((path) =>
    put(path, ciphertext),
  ),
  ...each('rewrap/data', ciphertext, { key_version: 1 }, { key_version: 2 }, { context: '' }),
  ...each('rewrap/data', {}, {}, { ciphertext: 'x' }, { ciphertext: BOUND }),

  ...each(
    'sign/ed',
    input,
    { input: '' },
    { input: '!' },
    { prehashed: null, signature_algorithm: null, context: '' },
    ...[false, 'false', '0', 0, 'F', 'perhaps'].map((prehashed) => ({ prehashed })),
    ...['0', 1].map((key_version) => ({ key_version })),
    { signature_algorithm: 'pkcs1v15', salt_length: 'auto', marshaling_algorithm: 'asn1' },
    { hash_algorithm: 'sha2-512' },
    { hash_algorithm: 'md5' },
    { signature_context: TEXT },
    batch({ ...input, reference: 'a' }, { input: '!' }, {}),
    batch({ input: '!' }),
    batch(),
  ),
  ...each('sign/ec', digest, {}, ...[true, 'true', '1', 1].map((prehashed) => ({ prehashed }))),
  ...each('sign/ec', input, { hash_algorithm: 'sha2-256' }, { algorithm: 'sha2-256' }),
  put('sign/ec/sha2-256', { ...digest, prehashed: true, key_version: '0' }),
  put('sign/ec', { ...batch(digest, digest), prehashed: true }),

  ...each(
    'verify/ed',
    signed,
    { input: 'b3RoZXI=' },
    { input: '!' },
    { prehashed: null, hmac: null, context: '' },
    ...['', TEXT, 'vault:v1:AAAA', 'vault:v1:!', 'vault:v2:AAAA'].map((signature) => ({
      signature,
    })),
  ),
  put(
    'verify/ed',
    batch({ ...signed, reference: 'a' }, { ...signed, input: '' }, { ...signed, input: '!' }),
  ),
  ...each('verify/ec/sha2-256', { ...input, signature: EC_SIGNATURE }, {}, { input: '' }),

  ...['ed', 'ec', 'missing'].map((key) => get(`transit/keys/${key}`)),
  get('transit/unknown/data'),
  put('unknown/data', {}),

  ...(['app', 'decrypter', 'signer', 'bystander'] as const).flatMap((as) =>
    by(as, LOOKUP, RENEWAL),
  ),
  { line: 'HEAD sys/health', as: 'anonymous' },
  get('sys/health?activecode=204'),
];

export interface Difference {
  /** The first cell of the difference's row in docs/reference/transit-api.md. */
  readonly topic: string;
  /** Vault's status and that of bzzz, or else the fields that differ. */
  readonly seen: string;
  readonly requests: readonly Request[];
}

const differ = (topic: string, seen: string, ...requests: readonly Request[]): Difference => ({
  topic,
  seen,
  requests,
});

export const DIFFERENCES: readonly Difference[] = [
  differ(
    'Missing or invalid token',
    '403, 401',
    ...by('anonymous', ...WRITES, LOOKUP, RENEWAL),
    ...by('invalid', ...WRITES, LOOKUP, get('transit/keys/ed')),
  ),
  differ('Missing or invalid token', '200, 401', get('sys/health', { as: 'invalid' })),
  differ(
    'Unknown key',
    '400, 404',
    put('sign/missing', input),
    put('verify/missing', signed),
    put('datakey/plaintext/missing', {}),
    put('sign/missing', batch(input)),
  ),
  differ('Unknown key', '403, 404', put('encrypt/missing', plaintext)),
  differ(
    'Wrong type of key',
    '400, 501',
    put('sign/data', input),
    put('encrypt/ed', plaintext),
    put('rewrap/ed', ciphertext),
    put('sign/ed', { ...input, prehashed: true }),
  ),
  differ('Wrong method', '405, 404', ...withMethod('DELETE'), get('transit/encrypt/data')),
  differ(
    'Other routes',
    '200, 404',
    put('keys/data/config', {}),
    put('hmac/data', input),
    put('random', {}),
    get('transit/keys?list=true'),
    put('sign/ec/sha2-512', input),
  ),
  differ('Other routes', '400, 404', put('datakey/other/data', {})),
  differ(
    'Versions',
    'data.key_version',
    put('encrypt/other', plaintext),
    put('datakey/wrapped/other', {}),
  ),
  differ('Versions', '400, 200', put('decrypt/data', { ciphertext: `${CIPHERTEXT} as version 2` })),
  differ(
    'Labels',
    '404, 200',
    put('prod/db/encrypt/data', plaintext),
    put('rewrap/encrypt/data', plaintext),
  ),
  differ('Namespaces and MFA', '200, 400', ...withHeader('x-vault-namespace', 'team')),
  differ('Response wrapping', '200, 400', ...withHeader('x-vault-wrap-ttl', '60s'), {
    ...LOOKUP,
    headers: { 'x-vault-wrap-ttl': '1m' },
  }),
  differ(
    'Unsupported fields',
    '200, 400',
    ...each(
      'encrypt/data',
      plaintext,
      { context: TEXT },
      { convergent_encryption: true },
      { associatedData: TEXT },
    ),
    put('decrypt/data', { ...ciphertext, context: TEXT }),
    put('encrypt/data', batch({ ...plaintext, context: TEXT })),
    put('encrypt/data?unknown=1', plaintext),
    ...each('sign/ec', input, { hash_algorithm: 'sha2-512' }, { marshaling_algorithm: 'jws' }),
  ),
  differ(
    'Missing data',
    '200, 400',
    put('encrypt/data', { plaintext: null }),
    put('sign/ed', {}),
    put('verify/ed', { signature: ED_SIGNATURE }),
  ),
  differ(
    'Malformed values',
    '400, 200',
    put('verify/ec', { ...input, signature: 'vault:v1:AAAA' }),
    put('encrypt/data', { plaintext: 'aGk' }),
    put('datakey/plaintext/data', { bits: null }),
  ),
  differ('Malformed values', '200, 400', put('sign/ec', { ...input, prehashed: true })),
  differ(
    'Malformed values',
    '500, 400',
    put('encrypt/data', '{'),
    put('sign/ed', { ...input, key_version: 2 }),
    put('encrypt/data', { batch_input: 'text' }),
    put('encrypt/data', batch({})),
  ),
  differ('Batches', '200, 400', put('encrypt/data', batch(...Array(33).fill(plaintext)))),
  differ(
    'Batches',
    '400, 200',
    put('decrypt/data', { ...batch({ ciphertext: BOUND }), associated_data: TEXT }),
    put('verify/ed', batch(signed, input)),
  ),
  differ(
    'Associated data in `rewrap`',
    '400, 200',
    put('rewrap/data', { ciphertext: BOUND, associated_data: TEXT }),
  ),
  differ(
    'Warnings',
    'warnings',
    ...each('encrypt/data', plaintext, { unknown: null }, { name: 'data' }),
    put('verify/ed', { ...signed, name: 'ed' }),
    put('decrypt/data', { ...ciphertext, key_version: 1 }),
  ),
  differ(
    'Key metadata',
    'data.public_key',
    get('transit/keys/data'),
    get('transit/keys/data', { as: 'decrypter' }),
  ),
  differ(
    'Server state',
    'clock_skew_ms cluster_id cluster_name echo_duration_ms enterprise replication_primary_canary_age_ms',
    get('sys/health'),
    get('sys/health', { as: 'anonymous' }),
  ),
  differ(
    'Server state',
    'build_date cluster_id cluster_name storage_type',
    get('sys/seal-status'),
    get('sys/seal-status', { as: 'anonymous' }),
  ),
  differ(
    'Server state',
    'active_time performance_standby performance_standby_last_remote_wal',
    get('sys/leader', { as: 'anonymous' }),
  ),
];
