/**
 * What a restore needs besides keys and the roster: the host's identity, its recovery list, and the
 * TLS key, tokens and access list on which its API clients depend. The CA certificate and the pin
 * derive from the TLS key.
 *
 * A host seal contains this state as one DAG-CBOR value.
 * @module
 */

import { privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { z } from 'zod';
import { encodeSignedList } from '../access/list.ts';
import { ACCESS_LIMITS } from '../access/types.ts';
import { decodeToken, SUSPENDED_TOKENS, type TokenStore } from '../auth/token-store.ts';
import type { PeerId } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { counted } from '../base/counted.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Env, KeyValue } from '../base/ports.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { isOutOfDescriptors } from '../base/system-reason.ts';
import type { Config } from '../config/config.ts';
import { wipe } from '../mpc/keys/sharefile.ts';
import { RECOVERY_TABLE, readRecoveryList } from '../mpc/protection/protection.ts';
import type { RecoveryKey } from '../mpc/protection/recovery-key.ts';
import { ageSealer } from '../mpc/protection/seal.ts';
import type { Checkpoint } from '../roster/chain.ts';
import type { NodeFiles } from '../storage/cluster.ts';
import { installIdentity } from '../storage/creation.ts';
import { type DataDirPaths, writePrivateFile } from '../storage/datadir.ts';
import {
  type Encryption,
  encodeHostKey,
  HOST_KEY_BYTES,
  readHostKey,
} from '../storage/host-keys.ts';
import { peerIdOf } from '../storage/identity.ts';
import { markList } from '../storage/list-markers.ts';
import { DATA_FORMAT } from '../storage/migrations/table.ts';
import type { ListSource } from './access-lists.ts';
import { headFields, rowSchema } from './contents.ts';
import { migratedRows } from './scratch-store.ts';

const NO_DATA = new Uint8Array(0);

const pem: z.ZodType<Uint8Array> = field.bytesUpTo(HOST_KEY_BYTES);
export const listenerSchema = z.object({
  /** `http.key` in PEM, or null if the host has none. An operator's own key is not included. */
  tlsKey: pem.nullable(),
  /** The listener's settings. A restore only reports them, because the new machine may differ. */
  settings: z.record(z.string(), z.string()),
});

const signedList: z.ZodType<Uint8Array> = field.bytesUpTo(ACCESS_LIMITS.signedListBytes);
const stateSchema = z.object({
  v: z.literal(1),
  /** The data format of the rows. Without it, they may have any format. */
  dataFormat: field.uint.exactOptional(),
  identity: headFields.identity,
  ...listenerSchema.shape,
  recoveryList: z.array(rowSchema),
  tokens: z.array(rowSchema),
  /** The number of tokens that did not fit. */
  omittedTokens: field.uint,
  /** The whole list and not just its hash, so that the writer of a snapshot cannot withhold it. */
  accessList: signedList.exactOptional(),
  /** See roster-anchor.ts. Absent before the hardening. A restore must not rely on its presence. */
  rosterAnchor: z.object({ epoch: field.epoch, head: field.bytes(32) }).exactOptional(),
});

type Row = z.infer<typeof rowSchema>;
type ListenerConfig = Pick<Config, 'httpListen' | 'httpNames' | 'httpCertificate'>;

/** The owner wipes it with {@link wipeHostState}. */
export interface HostState extends Readonly<Omit<z.infer<typeof stateSchema>, 'v' | 'dataFormat'>> {
  /** Derived from `identity`. */
  readonly peerId: PeerId;
  /** Set for a backup with access lists. They are among its rows, and `accessList` is absent. */
  readonly hasListRows?: boolean;
}

export const wipeHostState = ({ identity, tlsKey }: HostState): void =>
  wipe(identity, tlsKey ?? NO_DATA);

/** Drops everything that the forger of a host seal could have chosen. It shares `identity`. */
export const identityOnly = ({ peerId, identity }: HostState): HostState => ({
  peerId,
  identity,
  tlsKey: null,
  settings: {},
  recoveryList: [],
  tokens: [],
  omittedTokens: 0,
});

const settingsOf = ({
  httpListen,
  httpNames,
  httpCertificate,
}: ListenerConfig): Record<string, string> =>
  httpListen === 'off' || httpListen === 'auto'
    ? {}
    : {
        BZZZ_HTTP_LISTEN: httpListen,
        ...(httpNames.length === 0 ? {} : { BZZZ_HTTP_NAMES: httpNames.join(',') }),
        ...(httpCertificate === undefined ? {} : { BZZZ_HTTP_CERT: httpCertificate }),
      };

export interface HostStateDeps extends Pick<Env, 'log'> {
  /** The root of the embedded store. */
  readonly store: KeyValue;
  readonly files: Pick<NodeFiles, 'paths' | 'key' | 'source'>;
  readonly tokens: Pick<TokenStore, 'export'>;
  readonly accessLists: ListSource;
  readonly rosterAnchor: () => Checkpoint | undefined;
  readonly config: ListenerConfig;
}

/** Reads the state of a running host. */
export class HostStateReader {
  readonly #deps: HostStateDeps;
  #omittedTokens = 0;

  constructor(deps: HostStateDeps) {
    this.#deps = deps;
  }

  /** The number of tokens that the last call of {@link encoded} left out. */
  get omittedTokens(): number {
    return this.#omittedTokens;
  }

  /** Returns the plaintext of the host seal, which the caller wipes. Equal states give equal bytes. */
  async encoded(): Promise<Uint8Array> {
    const recoveryList = await Array.fromAsync(
      this.#deps.store.sub(RECOVERY_TABLE).entries(),
      ([key, value]): Row => [key, new Uint8Array(value)],
    );
    const listener = await this.#listener();
    const identity = new Uint8Array(privateKeyToProtobuf(this.#deps.files.key));
    const { current } = this.#deps.accessLists.replica;
    const access = current && { accessList: encodeSignedList(current) };
    const rosterAnchor = this.#deps.rosterAnchor();
    const anchor = rosterAnchor && { rosterAnchor };
    const state = {
      v: 1,
      dataFormat: DATA_FORMAT,
      identity,
      ...listener,
      recoveryList,
      ...access,
      ...anchor,
    };
    const bare = encode({ ...state, tokens: [], omittedTokens: 0 });
    // The array's length and the count each take up to four more bytes.
    let room = LIMITS.hostStateBytes - bare.length - 8;
    const all = this.#deps.tokens.export();
    const tokens: Row[] = [];
    // Smallest first, so that a few tokens with very long permissions cannot displace the rest.
    for (const row of all.toSorted(([, a], [, b]) => a.length - b.length)) {
      room -= encode(row).length;
      if (room < 0) break;
      tokens.push(row);
    }
    this.#omittedTokens = all.length - tokens.length;
    const bytes = encode({ ...state, tokens, omittedTokens: this.#omittedTokens });
    wipe(bare, identity, listener.tlsKey ?? NO_DATA);
    return bytes;
  }

  /** An unreadable TLS key must not prevent a snapshot of the shares. */
  async #listener(): Promise<z.infer<typeof listenerSchema>> {
    const { files, config, log } = this.#deps;
    const tlsKey = await readHostKey(files.paths, 'httpKey', files.source).catch(
      (error: unknown) => {
        // The file is intact, so a later attempt can include it.
        if (error instanceof Error && isOutOfDescriptors(error.cause)) throw error;
        const hint =
          'repair http.key in the data directory, or delete it if no API client uses this host';
        log.warn({ error: errorText(error), hint }, 'the TLS key is left out of snapshots');
        return undefined;
      },
    );
    return { tlsKey: tlsKey ?? null, settings: settingsOf(config) };
  }
}

const hasUsers = (state: HostState): boolean =>
  state.accessList !== undefined || state.hasListRows === true;

function parseIdentity(identity: Uint8Array): Ed25519PrivateKey {
  try {
    const key = privateKeyFromProtobuf(identity);
    if (key.type === 'Ed25519') return key;
  } catch {
    // Omit the cause, because the parser's message may contain key bytes.
  }
  throw new BzzzError('BAD_MESSAGE', 'the saved identity is not a valid Ed25519 key');
}

/**
 * Decodes the plaintext of a host seal. Anyone can create a seal, so the caller must authenticate it.
 * @throws BAD_MESSAGE, SCHEMA_TOO_NEW.
 */
export async function decodeHostState(bytes: Uint8Array): Promise<HostState> {
  const {
    v: _,
    dataFormat,
    ...saved
  } = decode('host seal', stateSchema, bytes, LIMITS.hostStateBytes);
  const rows = await migratedRows(
    { [RECOVERY_TABLE]: saved.recoveryList, [SUSPENDED_TOKENS]: saved.tokens },
    dataFormat,
  );
  const state = { ...saved, recoveryList: rows[RECOVERY_TABLE], tokens: rows[SUSPENDED_TOKENS] };
  // A malformed token would keep the restored daemon from starting.
  for (const [, token] of state.tokens) decodeToken(token);
  return { ...state, peerId: peerIdOf(parseIdentity(state.identity)) };
}

/**
 * Decrypts a host seal. Like {@link decodeHostState}, it does not authenticate the result.
 * @throws NOT_DECRYPTABLE, BAD_MESSAGE, SCHEMA_TOO_NEW.
 */
export async function openHostState(key: RecoveryKey, seal: Uint8Array): Promise<HostState> {
  const plaintext = await ageSealer.open(key, seal);
  try {
    return await decodeHostState(plaintext);
  } finally {
    wipe(plaintext);
  }
}

/**
 * Writes the state to a data directory, with the tokens suspended. It must be the last step of a
 * restore, because a daemon can start once the identity exists. An existing `http.key` is kept only
 * if the state has no TLS key.
 * @throws CONFLICT if the directory has an identity; KEYSTORE_LOCKED, DISK_FAILED.
 */
export async function restoreHostState(
  paths: DataDirPaths,
  root: KeyValue,
  state: HostState,
  { source, random }: Pick<Encryption, 'source' | 'random'>,
): Promise<void> {
  const key = parseIdentity(state.identity);
  if (readRecoveryList(state.recoveryList).length > 0) await markList(paths.db, 'recovery');
  if (hasUsers(state)) await markList(paths.db, 'access');
  for (const [table, rows] of [
    [RECOVERY_TABLE, state.recoveryList],
    [SUSPENDED_TOKENS, state.tokens],
  ] as const) {
    const puts = rows.map(([key, value]) => ({ type: 'put', key, value }) as const);
    await root.sub(table).batch(puts, { sync: true });
  }
  const encryption = { source, random, peerId: peerIdOf(key) };
  if (state.tlsKey !== null) {
    const file = await encodeHostKey('httpKey', state.tlsKey, encryption);
    await writePrivateFile(paths.httpKey, file, 'replace');
  }
  await installIdentity(paths, key, encryption);
}

/** Tells the owner what API clients need before they work again. */
export function restoreWarnings(state: HostState, config: ListenerConfig): string[] {
  const out: string[] = [];
  if (hasUsers(state)) {
    out.push(
      'users cannot log in until most of the other hosts confirm the access list, or you run `bzzz resume`',
    );
  }
  const unexpired = state.tokens.filter(([, token]) => decodeToken(token).expiresMs > Date.now());
  if (unexpired.length > 0) {
    out.push(
      `${counted(unexpired.length, 'API token is', 'API tokens are')} suspended; start the daemon, then run \`bzzz resume\``,
    );
  }
  if (state.omittedTokens > 0) {
    out.push(
      `${counted(state.omittedTokens, 'API token')} did not fit into the snapshot and must be created again`,
    );
  }
  const current = settingsOf(config);
  const changed = Object.entries(state.settings)
    .filter(([name, value]) => current[name] !== value)
    .map(([name, value]) => `${name}=${shellQuote(value)}`);
  if (changed.length > 0) {
    out.push(
      `settings are not restored; to serve its API clients, this host ran with ${changed.join(' ')}`,
    );
  }
  return out;
}
