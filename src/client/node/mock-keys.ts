/**
 * The key routes of the mock backend in Node. They use the daemon's own validation, formats and
 * verifiers. A key's guard, rules and limits are recorded, but not enforced.
 * @module
 */
import { decodeField, validate } from '../../base/api-input.ts';
import type { KeyId } from '../../base/brands.ts';
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { taprootScript } from '../../formats/bitcoin-address.ts';
import { encryptRequest, messageOf } from '../../mpc/api/encryption.ts';
import { psbtResponse } from '../../mpc/api/psbt-response.ts';
import { createKeyRequest, psbtRequest, verifyRequest } from '../../mpc/api/requests.ts';
import { exportQuery, type PsbtResponse } from '../../mpc/api/responses.ts';
import { checkComposition } from '../../mpc/composition.ts';
import { exportPublicKey } from '../../mpc/keys/public-export.ts';
import { newRuleTexts } from '../../mpc/policy/formats/new-rules.ts';
import { parseRules } from '../../mpc/policy/formats/rule-text.ts';
import { readSpend } from '../../mpc/policy/psbt-request.ts';
import {
  parseOptions,
  prepareSigning,
  verifyWithOptions,
} from '../../mpc/policy/request-options.ts';
import {
  checkSuiteOptions,
  withDefaultLimits,
  withoutFalse,
} from '../../mpc/policy/suite-limits.ts';
import { KEY_NAME } from '../../mpc/proposal.ts';
import { optionFields } from '../../mpc/signing-options.ts';
import { resolveMember } from '../../roster/reference.ts';
import { RISTRETTO } from '../../threshold/decrypt/groups.ts';
import {
  encryptTo,
  isValidHeader,
  keyHintOf,
  openCiphertext,
  parseCiphertext,
} from '../../threshold/decrypt/tdh2.ts';
import { deriveKey } from '../../threshold/derivation/derive.ts';
import { DEFAULT_SUITE } from '../../threshold/suite-names.ts';
import { frostSuiteOf, suiteOf } from '../../threshold/suites/index.ts';
import { routeOf } from '../declarations.ts';
import { hostRandom } from '../host-clock.ts';
import { pageOf } from '../key-pages.ts';
import { type KeyBackend, PEER, type Signed } from '../mock.ts';
import type { Key, Routes } from '../types.ts';
import { newKeyPair, signEcdsa, signSchnorr } from './mock-signers.ts';

interface Entry extends Pick<Key, 'name' | 'suite'> {
  readonly keyId: KeyId;
  readonly secret: Uint8Array;
  readonly groupKey: Uint8Array;
  readonly view: Key;
}

const HOSTS = 3;
const signOptions = verifyRequest.pick({ hash: true, path: true }).strip();

/** A key may have more holders than the mock has hosts. */
const peerAt = (i: number): string =>
  i === 0 ? PEER : PEER.slice(0, -1) + 'ABCDEFGHJKLMNPQR'.charAt(i);

const MEMBERS = Array.from({ length: HOSTS }, (_, i) => ({
  peerId: peerAt(i),
  name: `mock-${i + 1}`,
  role: 'persistent',
  voter: true,
  since: 0,
}));

const idOf = (host: string): string => resolveMember(MEMBERS, host);

function newKey(body: unknown): Entry {
  const request = validate('body', createKeyRequest, body);
  const { name, threshold, purpose = '', policy = 'auto', guard, ca, allow } = request;
  const suite = suiteOf(request.suite);
  checkSuiteOptions(suite.name, { ...request, parties: [] });
  const participants = request.participants?.map(idOf);
  const parties = [...checkComposition(request).byRole]
    .flatMap(([role, count]) => Array.from({ length: count }, () => role))
    .map((role, i) => ({ peerId: participants?.[i] ?? peerAt(i), index: i + 1, role }));
  const requesters = request.requesters?.length
    ? request.requesters.map(idOf)
    : parties.map(({ peerId }) => peerId);
  const pair = newKeyPair(suite.name);
  const publicKey = suite.publicKeyBytes(pair.groupKey);
  const identity = { name, suite: suite.name, keyId: toHex(sha256(publicKey)) as KeyId };
  const view = {
    ...identity,
    threshold,
    parties,
    publicKey: toHex(publicKey),
    epoch: 0,
    address: `ucxl://key-${identity.keyId.slice(0, 52)}:group@mock:key/public`,
    sessionId: identity.keyId,
    createdAt: new Date().toISOString(),
    status: 'active',
    purpose,
    requesters: [...new Set(requesters)].sort(),
    policy,
    limits: withDefaultLimits(suite.name, withoutFalse(request.limits)),
    guard: guard ?? undefined,
    ca,
    allow: allow && newRuleTexts(allow, suite.name),
    imported: false,
    ...(suite.name === 'secp256k1-tr' && {
      taproot: { outputKey: toHex(publicKey), scriptPubKey: toHex(taprootScript(publicKey)) },
    }),
  } as Key;
  return { ...identity, ...pair, view };
}

export class MockKeys implements KeyBackend {
  /** By name. */
  readonly #keys = new Map<string, Entry>();

  get size(): number {
    return this.#keys.size;
  }

  sign(name: string, message: Uint8Array, fields: object): Signed {
    const key = this.#find(name) ?? firstUseKey(name);
    const options = parseOptions(key, validate('query', signOptions, fields));
    const { derived, ecdsa } = prepareSigning(key, message, options);
    const signature = ecdsa
      ? signEcdsa(ecdsa, key.secret)
      : signSchnorr(frostSuiteOf(key.suite).name, message, key.secret, derived);
    this.#keys.set(key.name, key);
    return {
      key: key.name,
      keyId: key.keyId,
      signature: toHex(signature),
      suite: key.suite,
      publicKey: toHex(suiteOf(key.suite).publicKeyBytes(derived.publicKey)),
      ...optionFields(options),
      ...(ecdsa && { digest: toHex(ecdsa.digest) }),
    };
  }

  handle(route: string, search: URLSearchParams, bytes: Uint8Array | undefined): unknown {
    const [method = '', path = ''] = route.split(' ');
    const query = Object.fromEntries(search);
    const body = () => JSON.parse(new TextDecoder().decode(bytes) || '{}');
    const named = (): Entry => this.#get(decodeURIComponent(path.split('/')[3] ?? ''));
    switch (routeOf(method, path)) {
      case 'GET /v1/whoami':
        return { caller: 'mock', user: null, host: PEER };
      case 'GET /v1/access':
        return { list: null };
      case 'GET /v1/roster':
        return { cluster: 'mock', epoch: 0, term: 1, members: MEMBERS };
      case 'POST /v1/keys':
        return this.#add(newKey(body()));
      case 'GET /v1/keys': {
        const views = [...this.#keys.values()].map(({ view }) => view);
        return pageOf(views, { ...query, limit: query.limit ? Number(query.limit) : undefined });
      }
      case 'GET /v1/keys/{name}':
        return named().view;
      case 'GET /v1/keys/{name}/export':
        return exported(named(), query);
      case 'POST /v1/keys/{name}/verify':
        return { valid: verify(named(), { ...query, ...body() }) };
      case 'POST /v1/keys/{name}/encrypt':
        return encrypt(named(), body());
      case 'POST /v1/sign/psbt':
        return this.#signPsbt(body());
      case 'POST /v1/decrypt':
        return this.#decrypt(body());
      default:
        return undefined;
    }
  }

  #add(key: Entry): Key {
    const { name } = key;
    if (!KEY_NAME.test(name))
      throw new BzzzError('BAD_REQUEST', `invalid key name ${JSON.stringify(name)}`);
    if (this.#keys.has(name)) throw new BzzzError('CONFLICT', `a key named ${name} already exists`);
    this.#keys.set(name, key);
    return key.view;
  }

  #find(name: string): Entry | undefined {
    return this.#keys.get(name) ?? [...this.#keys.values()].find(({ keyId }) => keyId === name);
  }

  #get(name: string): Entry {
    const key = this.#find(name);
    if (key !== undefined) return key;
    throw new BzzzError('NOT_FOUND', `key "${name}" not found`, { hint: 'call createKey() first' });
  }

  #signPsbt(body: unknown): PsbtResponse {
    const request = validate('body', psbtRequest, body);
    const key = this.#get(request.key);
    const spend = readSpend(key, decodeField('psbt', request.psbt, 'base64'));
    const signatures = [...spend.inputs.values()].map(({ path, merkleRoot, sighash }) =>
      signSchnorr('secp256k1-tr', sighash, key.secret, deriveKey(key, path, merkleRoot)),
    );
    return psbtResponse(spend, signatures);
  }

  #decrypt({
    ciphertext,
    label = '',
    associatedData = '',
  }: Routes['POST /v1/decrypt']['body']): Routes['POST /v1/decrypt']['result'] {
    const bytes = decodeField('ciphertext', ciphertext, 'base64');
    const parsed = parseCiphertext(bytes, decodeField('associatedData', associatedData, 'base64'));
    const key =
      parsed &&
      [...this.#keys.values()].find(
        ({ suite, groupKey }) =>
          suite === 'tdh2' && equalBytes(keyHintOf(groupKey), parsed.keyHint),
      );
    const plaintext =
      parsed &&
      key &&
      parsed.header.label === label &&
      isValidHeader(key.groupKey, parsed.header) &&
      openCiphertext(key.groupKey, parsed, RISTRETTO.multiply(key.secret, parsed.header.U));
    if (!key || !plaintext) throw new BzzzError('NOT_DECRYPTABLE', 'cannot decrypt the ciphertext');
    const requestId = toHex(sha256(bytes));
    return { plaintext: plaintext.toBase64(), key: key.name, keyId: key.keyId, requestId };
  }
}

/** `sign` accepts any name, even one that `createKey` refuses. */
function firstUseKey(name: string): Entry {
  const key = newKey({ name: 'key', suite: DEFAULT_SUITE, threshold: 2, parties: HOSTS });
  return { ...key, name, view: { ...key.view, name } };
}

function exported(key: Entry, query: Readonly<Record<string, string>>) {
  const { format, ...options } = validate('query', exportQuery, query);
  const { allow } = key.view;
  const ruled = { ...key, ...(allow && { allow: parseRules(allow) }) };
  const text = exportPublicKey(ruled, format, suiteOf(key.suite), options, () => {
    throw new BzzzError('NOT_SUPPORTED', 'the keys of the mock backend have no shares');
  });
  return { format, text };
}

function verify(key: Entry, body: unknown): boolean {
  const request = validate('body', verifyRequest, body);
  const message = decodeField('message', request.message, request.encoding);
  const signature = decodeField('signature', request.signature, 'hex');
  return verifyWithOptions(key, message, signature, request);
}

function encrypt(key: Entry, body: unknown): Routes['POST /v1/keys/{name}/encrypt']['result'] {
  const message = messageOf(validate('body', encryptRequest, body));
  const ciphertext = encryptTo(key, message, { bytes: hostRandom }).toBase64();
  return { ciphertext, key: key.name, keyId: key.keyId };
}
