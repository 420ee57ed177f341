/**
 * Encodes and validates access lists, and decides whether one list may replace another.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, KeyId } from '../base/brands.ts';
import { compareText, equalBytes, taggedHashHex } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import { checkList, maySignLists } from './list-rules.ts';
import { findUser, keyIdIn, keyNamesOf } from './permissions.ts';
import { claimedSigner, paddedSignature, sshSigner } from './ssh-signature.ts';
import { ACCESS_LIMITS, type AccessList, type ListHash } from './types.ts';

/** A list that is valid in itself. Its signatures mean something only relative to a parent. */
export interface SignedList {
  readonly hash: ListHash;
  readonly list: AccessList;
  /** The encoded list, which administrators sign in the namespace `list@bzzz`. */
  readonly content: Uint8Array;
  readonly signatures: readonly Uint8Array[];
}

/**
 * Like `z.array`, but stops at the first invalid element. Anyone can submit a list, and reporting
 * every error in 64 KiB would block the event loop for seconds.
 */
const arrayOf = <T>(element: z.ZodType<T>) =>
  z.custom<unknown[]>(Array.isArray, 'expected an array').transform((values, context) => {
    const parsed: T[] = [];
    for (const value of values) {
      const result = element.safeParse(value);
      if (!result.success) {
        for (const { message, path } of result.error.issues)
          context.addIssue({ code: 'custom', message, path: [parsed.length, ...path] });
        return z.NEVER;
      }
      parsed.push(result.data);
    }
    return parsed;
  });

const text = z.string();
const pairs = arrayOf(z.tuple([text, text]));

const credentialSchema = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('ssh'), fingerprint: text }),
  z.strictObject({
    type: z.literal('oidc'),
    issuer: text,
    client: text.exactOptional(),
    claims: pairs,
  }),
]);

/** The last moment of the year 9999. A later time could not be displayed. */
const LATEST_MS = 253_402_300_799_999;

/** It checks only types. `checkList` checks the values, and explains them to administrators. */
const listSchema = z.strictObject({
  v: z.literal(1),
  clusterId: field.hash<ClusterId>(),
  serial: z.int().min(1),
  parents: z.array(field.hash()).max(ACCESS_LIMITS.listParents),
  quorum: z.int(),
  keys: arrayOf(z.tuple([text, field.hash<KeyId>()])),
  users: arrayOf(
    z.strictObject({
      name: text,
      admin: z.boolean(),
      credentials: arrayOf(credentialSchema),
      may: arrayOf(text),
      allow: pairs,
      expires: field.uint.max(LATEST_MS).exactOptional(),
    }),
  ),
});

const signedSchema = z.strictObject({
  content: z.instanceof(Uint8Array),
  signatures: z
    .array(field.bytesUpTo(ACCESS_LIMITS.sshSignatureBytes))
    .max(ACCESS_LIMITS.listSignatures),
});

function readList(content: Uint8Array, signatures: readonly Uint8Array[]): SignedList {
  const { listBytes } = ACCESS_LIMITS;
  if (content.length > listBytes) {
    throw new BzzzError(
      'TOO_LARGE',
      `the access list has ${content.length} bytes, which exceeds the limit of ${listBytes}`,
      { hint: 'remove users who have left, or grant directories instead of single files' },
    );
  }
  const list = decode('access list', listSchema, content, listBytes);
  checkList(list);
  return { hash: taggedHashHex('bzzz/access/list/1', content), list, content, signatures };
}

const byName = ([a]: readonly [string, string], [b]: readonly [string, string]): number =>
  compareText(a, b);

/**
 * Encodes a list, without signatures. It sorts the list and drops unused keys, so that equal input
 * gives equal bytes.
 * @throws BAD_REQUEST, TOO_LARGE.
 */
export function createList(draft: Omit<AccessList, 'v'>): SignedList {
  const used = new Set(draft.users.flatMap(keyNamesOf));
  const users = draft.users.map((user) => ({
    ...user,
    credentials: user.credentials.map((one) =>
      one.type === 'oidc' ? { ...one, claims: one.claims.toSorted(byName) } : one,
    ),
  }));
  const list: AccessList = {
    ...draft,
    v: 1,
    parents: draft.parents.toSorted(),
    keys: draft.keys.filter(([name]) => used.has(name)).sort(byName),
    users: users.sort((a, b) => compareText(a.name, b.name)),
  };
  return readList(encode(list), []);
}

/**
 * Creates the successor of one list, or the merge of several. Fields that `change` lacks come from
 * the first parent.
 * @throws BAD_REQUEST, TOO_LARGE.
 */
export const nextList = (
  parents: readonly [SignedList, ...SignedList[]],
  change: Partial<Pick<AccessList, 'quorum' | 'keys' | 'users'>>,
): SignedList =>
  createList({
    ...parents[0].list,
    ...change,
    serial: 1 + Math.max(...parents.map(({ list }) => list.serial)),
    parents: parents.map(({ hash }) => hash),
  });

/** The form in which lists are stored and sent. */
export const encodeSignedList = ({ content, signatures }: SignedList): Uint8Array =>
  encode({ content, signatures });

/** @throws BAD_MESSAGE, BAD_REQUEST, TOO_LARGE. */
export function decodeSignedList(bytes: Uint8Array, clusterId: ClusterId): SignedList {
  const { signedListBytes } = ACCESS_LIMITS;
  const { content, signatures } = decode('access list', signedSchema, bytes, signedListBytes);
  const signed = readList(content, signatures.map(paddedSignature));
  if (signed.list.clusterId === clusterId) return signed;
  throw new BzzzError('BAD_REQUEST', 'the access list belongs to another cluster', {
    hint: 'run `bzzz access export` to get the list of this cluster',
  });
}

/** Returns the names of the administrators of `parent` who signed `next`. */
export function signersOf(parent: AccessList, next: SignedList): readonly string[] {
  const signers = new Set<string>();
  for (const signature of next.signatures) {
    const claimed = claimedSigner(signature);
    const user = parent.users.find(({ credentials }) =>
      credentials.some((one) => one.type === 'ssh' && one.fingerprint === claimed),
    );
    if (user === undefined || !maySignLists(user)) continue;
    if (sshSigner('list@bzzz', next.content, signature) === claimed) signers.add(user.name);
  }
  return [...signers];
}

/** Returns the number of administrators of `parent` who must sign `next`. */
export const signaturesNeeded = (parent: AccessList, next: AccessList): number =>
  onlyRemovesUsers(parent, next) ? 1 : parent.quorum;

function onlyRemovesUsers(parent: AccessList, next: AccessList): boolean {
  const kept = parent.users.filter(({ name, admin }) => admin || findUser(next, name));
  return (
    kept.length < parent.users.length &&
    next.parents.length === 1 &&
    next.quorum === parent.quorum &&
    next.keys.every(([name, keyId]) => keyIdIn(parent, name) === keyId) &&
    equalBytes(encode(kept), encode(next.users))
  );
}

/**
 * Returns the reason why `next` may not replace `parent`, or undefined if it may. The result does
 * not depend on the time, so a host that catches up later decides like all others.
 */
export function whyNotSuccessor(parent: SignedList, next: SignedList): BzzzError | undefined {
  const { parents, serial } = next.list;
  const step = serial - parent.list.serial;
  const maxStep = parents.length > 1 ? ACCESS_LIMITS.serialLead : 1;
  if (!parents.includes(parent.hash) || step < 1 || step > maxStep) {
    return new BzzzError('CONFLICT', "the change is not based on this host's access list", {
      why: 'another administrator may have changed the list in the meantime',
      hint: 'run `bzzz user ls` to see the current list, and repeat the change',
    });
  }
  const have = signersOf(parent.list, next).length;
  const need = signaturesNeeded(parent.list, next.list);
  if (have >= need) return undefined;
  return new BzzzError(
    'UNAUTHORISED',
    `the access list must be signed by ${counted(need, 'administrator')}, but has ${counted(have, 'valid signature')}`,
    {
      why: 'only the SSH keys of current administrators without an expiry count',
      hint: 'ask an administrator to sign it with `bzzz access apply FILE`',
      details: { have, need },
    },
  );
}
