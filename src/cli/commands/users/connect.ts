/**
 * Implements the ports of hosts.ts with the API, and with a history file in the user's state
 * directory. Responses are validated, and lists come only from their signed bytes.
 * @module
 */

import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { formatHistory, parseHistory } from '../../../access/history-file.ts';
import { decodeSignedList, encodeSignedList, type SignedList } from '../../../access/list.ts';
import type { ClusterId, KeyId } from '../../../base/brands.ts';
import { sha256, toHex } from '../../../base/bytes.ts';
import { field } from '../../../base/codec.ts';
import { BzzzError, errorText, toBzzzError } from '../../../base/errors.ts';
import { fileText } from '../../../base/file-text.ts';
import { stateFolder } from '../../../base/home-shell.ts';
import { LIMITS } from '../../../base/limits.ts';
import { makeDirs } from '../../../base/make-dirs-shell.ts';
import { keyFingerprint } from '../../../base/ssh-signature.ts';
import type { AdminDeps, ListHistory, ListHost, Member } from '../../../client/admin/hosts.ts';
import { extendHistory } from '../../../client/admin/survey.ts';
import { hostClock } from '../../../client/host-clock.ts';
import { hasHost, witnessesOf } from '../../../client/known-hosts.ts';
import { knownKeyId } from '../../../client/known-names.ts';
import type { Login } from '../../../client/node/login.ts';
import { callHost } from '../../../client/node/pinned-call.ts';
import { sshKeyBlob } from '../../../formats/ssh-key.ts';
import { isSshSuite } from '../../../formats/types.ts';
import type { AccessResponse } from '../../../schemas/access-schemas.ts';
import { ignoreMissing } from '../../../system/atomic-write.ts';
import { SUITES } from '../../../threshold/suite-names.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { nameLookup } from '../../terminal/host-names.ts';
import { updateOutput } from '../../terminal/output-file.ts';
import { warningLines } from '../../terminal/text.ts';

/** Longer than the ten seconds for which a starting host holds requests back. */
const HOST_MS = 15_000;

const name = z.string().max(256);
const stateSchema = z.object({
  list: z.string().nullable(),
  members: z.array(z.object({ peerId: name, name })).max(LIMITS.rosterMembers),
});
const pageSchema = z.object({ lists: z.array(z.string()) });
const keysSchema = z.array(
  z.object({
    keyId: field.hash<KeyId>(),
    name,
    suite: z.enum(SUITES),
    publicKey: name,
    guard: z.object({ approvals: z.int() }).optional(),
    allow: z.array(z.string()).optional(),
    ca: z.object({}).optional(),
    parties: z.array(z.object({ peerId: name })).max(LIMITS.parties),
  }),
);
const peersSchema = z.array(z.object({ peerId: name, capabilities: z.array(name) }));

function validated<T>(schema: z.ZodType<T>, response: unknown): T {
  const parsed = schema.safeParse(response);
  if (parsed.success) return parsed.data;
  throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid response');
}

export const noList = (): BzzzError =>
  new BzzzError('NOT_INITIALISED', 'this host has no access list', {
    why: 'users have not been set up on it',
    hint: 'run `bzzz access init NAME --ssh-key FILE` on each host',
  });

export const listRequest = (list: SignedList) => ({ list: encodeSignedList(list).toBase64() });

type ListDecoder = (base64: string) => SignedList;

/** Every host sends the same history, which can have thousands of lists. Each is decoded once. */
function listDecoder(clusterId: ClusterId): ListDecoder {
  const decoded = new Map<string, SignedList>();
  return (base64) => {
    const id = toHex(sha256(base64));
    return decoded.getOrInsertComputed(id, () =>
      decodeSignedList(new Uint8Array(Buffer.from(base64, 'base64')), clusterId),
    );
  };
}

function listHost(
  member: Member,
  decode: ListDecoder,
  client: ControlClient,
  post: (json: { list: string }, signal: AbortSignal) => Promise<unknown>,
): ListHost {
  return {
    ...member,
    async state(signal) {
      const response = await client.until(signal).invoke('GET /v1/access');
      const { list, members } = validated(stateSchema, response);
      if (list === null) throw noList();
      return { head: decode(list), members };
    },
    async history(after, signal) {
      const page = await client
        .until(signal)
        .invoke('GET /v1/access/history', { query: { after } });
      return validated(pageSchema, page).lists.map(decode);
    },
    async submit(list, signal) {
      validated(z.object({ hash: z.literal(list.hash) }), await post(listRequest(list), signal));
    },
    async keys(signal) {
      const keys = validated(keysSchema, await client.until(signal).invoke('GET /v1/keys'));
      return keys.map(({ publicKey, ...key }) =>
        isSshSuite(key.suite)
          ? { ...key, fingerprint: keyFingerprint(sshKeyBlob(Buffer.from(publicKey, 'hex'))) }
          : key,
      );
    },
    async peers(signal) {
      return validated(peersSchema, await client.until(signal).invoke('GET /v1/peers'));
    },
  };
}

const NEW_LINK = 'run `bzzz access link` on two hosts, and log in with both links';

/** @throws NO_QUORUM if one compromised host could have replaced the others. */
function checkedWitnesses({ io }: Context, { linkedHosts, link: { hosts } }: Login) {
  const witnesses = witnessesOf(linkedHosts, hosts);
  const removed = linkedHosts.filter((host) => !hasHost(hosts, host));
  const changes = [
    ...removed.map(({ name }) => `removed ${name}`),
    ...hosts.filter((host) => !witnesses.includes(host)).map(({ name }) => `added ${name}`),
  ];
  const why = `the hosts differ from your link (${changes.join(', ')})`;
  if (2 * removed.length >= linkedHosts.length) {
    const message = 'too few hosts of your link remain to verify the access list';
    throw new BzzzError('NO_QUORUM', message, { why, hint: NEW_LINK });
  }
  if (changes.length > 0) io.err.write(warningLines([`${why}; ${NEW_LINK}`]));
  return witnesses;
}

/** Connects to every host of a login. @throws BAD_USAGE with `--endpoint`. */
export async function connectAll(context: Context, login: Login): Promise<AdminDeps> {
  const timeoutMs = context.timeoutMs ?? HOST_MS;
  // This learns of new hosts, and asks for a passphrase before any timeout runs. If it fails, the
  // survey reports the reason for each host.
  await login.refresh(timeoutMs).catch(() => undefined);
  const clients = await context.clients({ waitForStart: false, timeoutMs });
  const { clusterId, hosts: addresses } = login.link;
  const nameOf = nameLookup(addresses);
  const witnesses = checkedWitnesses(context, login);
  const decode = listDecoder(clusterId);
  const hosts = addresses.map((address) => {
    const { peerId } = address;
    const client = clients.find((one) => one.peerId === peerId);
    if (client === undefined) {
      throw new BzzzError('BAD_USAGE', 'this command cannot be limited to one host', {
        why: 'it compares the access lists of all hosts',
        hint: 'omit --endpoint, and unset BZZZ_ENDPOINT',
      });
    }
    const member = { peerId, name: nameOf(peerId), isWitness: witnesses.includes(address) };
    return listHost(member, decode, client, (json, signal) =>
      callHost(address, 'POST /v1/access', {
        json,
        timeoutMs,
        signal: AbortSignal.any([signal, context.signal]),
      }),
    );
  });
  const observers = login.knownHosts.flatMap(({ peerId, observer }) => (observer ? peerId : []));
  return {
    hosts,
    observers,
    history: savedHistory(context, clusterId),
    knownKeyId: (name) => knownKeyId(login, name),
    clock: hostClock,
    timeoutMs,
  };
}

/** Connects to the local daemon or to a token's host. The caller trusts it, so there is no history. */
export async function connectOne(
  context: Context,
): Promise<AdminDeps & { readonly client: ControlClient; readonly access: AccessResponse }> {
  const client = await context.client({ waitForStart: true });
  const access = await client.invoke('GET /v1/access');
  const member = { peerId: access.host, name: nameLookup(access.members)(access.host) };
  const decode = listDecoder(access.clusterId as ClusterId);
  const host = listHost(member, decode, client, (json, signal) =>
    client.until(signal).invoke('POST /v1/access', { body: json }),
  );
  const history = { read: async () => [], add: async () => undefined };
  const timeoutMs = context.callTimeoutMs(0);
  return { client, access, hosts: [host], history, clock: hostClock, timeoutMs };
}

/** It outlives a logout. A CI job may have no writable home, which must not prevent a removal. */
function savedHistory(context: Context, clusterId: ClusterId): ListHistory {
  const { env, err } = context.io;
  const path = join(stateFolder(env) ?? '/.local/state/bzzz', `${clusterId}.history`);
  const parse = (bytes: Uint8Array | undefined): readonly SignedList[] =>
    bytes?.length ? parseHistory(fileText(bytes, path), clusterId, path) : [];
  let lists: readonly SignedList[] | undefined;
  return {
    async read() {
      try {
        lists ??= parse(await readFile(path).catch(ignoreMissing));
        return lists;
      } catch (thrown) {
        throw new BzzzError('DISK_FAILED', `cannot read the saved access lists in ${path}`, {
          why: toBzzzError(thrown).message,
          hint: 'move the file away while all hosts are online, and repeat the command',
        });
      }
    },
    async add(lineage) {
      lists = extendHistory(lists ?? [], lineage);
      try {
        await makeDirs(dirname(path), 0o700);
        await updateOutput(context, path, { secret: true }, (before, write) =>
          write(Buffer.from(formatHistory(extendHistory(parse(before), lineage)))),
        );
      } catch (thrown) {
        err.write(
          warningLines([
            `cannot save the access list in ${path}, so this client will not detect a rollback: ${errorText(thrown)}`,
          ]),
        );
      }
    },
  };
}
