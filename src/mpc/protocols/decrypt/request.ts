/**
 * A decryption request: its input, its id, and the checks that both the requester and every holder
 * apply to it.
 * @module
 */
import type { ClusterId, KeyId, PeerId, RequestId } from '../../../base/brands.ts';
import { taggedHash, toHex, utf8Bytes } from '../../../base/bytes.ts';
import { encode } from '../../../base/codec.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { RequestSummary } from '../../../formats/types.ts';
import { toMontgomery } from '../../../threshold/decrypt/age.ts';
import { EDWARDS, RISTRETTO } from '../../../threshold/decrypt/groups.ts';
import type { Multiplication } from '../../../threshold/decrypt/partials.ts';
import { type Header, isValidHeader } from '../../../threshold/decrypt/tdh2.ts';
import { checkInUse } from '../../keys/usability.ts';
import {
  type Attribution,
  type KeyRequest,
  needsList,
  type Operation,
  type VerifiedEvidence,
} from '../../policy/guard.ts';
import { checkAge } from '../../policy/max-age.ts';
import { checkMember, checkRequester } from '../../policy/policy.ts';
import { checkHasProgram } from '../../policy/policy-program.ts';
import { checkConverted } from '../../policy/removed-rules.ts';
import { decryptionSummary } from '../../review/decryption.ts';
import type { Services } from '../../runtime/services.ts';
import { checkUser } from '../../runtime/users.ts';
import type { KeyInfo } from '../../types.ts';

/** The ciphertext's header for a `tdh2` key, or Edwards points for an `x25519` key. */
export type Input = { readonly header: Header } | { readonly points: readonly Uint8Array[] };

/** Who is waiting for a decryption. */
export interface Client {
  readonly requester: PeerId;
  /** The caller on the requester's host, such as `token vault`. */
  readonly requestedBy: string;
  /** Correlates the hosts' audit entries. */
  readonly operationId?: string | undefined;
  /** Set if the key is guarded. */
  readonly evidence?: VerifiedEvidence | undefined;
}

export interface DecryptionRequest extends Multiplication, Client {
  readonly key: KeyInfo;
  readonly input: Input;
  /** Null for an `x25519` key, whose holders cannot tell what is being decrypted. */
  readonly label: string | null;
}

/** The id is the same for equal inputs, whatever the requester and the epoch. */
const requestIdOf = (clusterId: ClusterId, keyId: KeyId, input: Input): RequestId =>
  toHex(
    taggedHash('bzzz/decrypt/1/request', utf8Bytes(clusterId), utf8Bytes(keyId), encode(input)),
  ) as RequestId;

/** Builds a request without checking the input. A holder must call {@link checkInput} first. */
export function createRequest(
  clusterId: ClusterId,
  key: KeyInfo,
  input: Input,
  client: Client,
): DecryptionRequest {
  const common = { ...client, key, input, requestId: requestIdOf(clusterId, key.keyId, input) };
  return 'header' in input
    ? { ...common, group: RISTRETTO, points: [input.header.U], label: input.header.label }
    : { ...common, group: EDWARDS, points: input.points, label: null };
}

/**
 * Checks that a key's share may be multiplied by the input's points.
 * @throws BAD_MESSAGE if the input is invalid or is for another suite.
 */
export function checkInput({ name, suite, groupKey }: KeyInfo, input: Input): void {
  const isValid =
    'header' in input
      ? suite === RISTRETTO.suite && isValidHeader(groupKey, input.header)
      : suite === EDWARDS.suite && input.points.every((point) => EDWARDS.isElement(point));
  if (isValid) return;
  throw new BzzzError('BAD_MESSAGE', `invalid decryption request for ${suite} key ${name}`);
}

/**
 * Checks the requester and the key's status against this host's current state.
 * @returns the key in its current epoch.
 * @throws NOT_FOUND, NOT_A_MEMBER, REFUSED_BY_POLICY.
 */
export function checkMayDecrypt(
  keyId: KeyId,
  requester: PeerId,
  { deps, options }: Pick<Services, 'deps' | 'options'>,
): KeyInfo {
  checkMember(requester, deps.roster());
  const entry = deps.keyring.get(keyId);
  checkRequester(entry.key, requester, 'decrypt with');
  checkConverted(entry.key);
  checkInUse(entry, deps);
  checkHasProgram(entry.key, deps);
  checkAge(entry, deps.keyring, options.settings.current.keyMaxAge, deps.clock.wallMs());
  return entry.key;
}

type UserInput = Pick<DecryptionRequest, 'input' | 'requester' | 'requestedBy' | 'evidence'>;

/** Describes a request with a valid input for `checkUser`. */
export function keyRequestOf(
  key: KeyInfo,
  { input, requester, requestedBy, evidence }: UserInput,
): KeyRequest {
  const operation: Operation =
    'header' in input
      ? { action: 'decrypt', label: input.header.label, point: input.header.U }
      : {
          action: 'decrypt-age',
          recipient: toMontgomery(key.groupKey),
          shares: input.points.map(toMontgomery),
        };
  return { key, operation, via: requester, by: requestedBy, evidence };
}

/** @throws the errors of `checkUser`. */
export const checkDecryptingUser = (
  key: KeyInfo,
  request: UserInput,
  deps: Services['deps'],
): Attribution | undefined =>
  needsList(key, request.requestedBy) ? checkUser(keyRequestOf(key, request), deps) : undefined;

export const summaryOf = ({ points, label }: DecryptionRequest): RequestSummary =>
  decryptionSummary(points.length, label);
