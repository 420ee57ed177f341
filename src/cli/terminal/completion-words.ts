/**
 * Fetches the names of keys, hosts, sessions and settings from the daemon, for shell completion.
 * @module
 */
import { shortNameOf } from '../../roster/reference.ts';
import type { SettingView } from '../../schemas/setting-schemas.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';

type Source = (client: ControlClient) => Promise<readonly string[]>;

const settingsOf = (client: ControlClient): Promise<readonly SettingView[]> =>
  client.invoke('GET /v1/config');

const SOURCES = {
  keys: async (client) => {
    const keys = await client.unchecked('GET /v1/keys');
    return keys.map(({ name }) => name);
  },
  hosts: async (client) => {
    const { members } = await client.invoke('GET /v1/roster');
    return members.map(({ peerId }) => shortNameOf(members, peerId));
  },
  sessions: async (client) => {
    const sessions = await client.invoke('GET /v1/sessions');
    return sessions.filter(({ endedAt }) => endedAt === undefined).map((s) => s.sessionId);
  },
  components: async (client) => {
    const backends = await client.invoke('GET /v1/backends');
    return backends.map(({ component }) => component);
  },
  backends: async () => ['local', 'dht', 'hybrid'],
  settings: async (client) => (await settingsOf(client)).map(({ key }) => key),
  // The settings that are set in the configuration file.
  written: async (client) => {
    const settings = await settingsOf(client);
    return settings.filter(({ origin }) => origin.startsWith('file ')).map(({ key }) => key);
  },
} as const satisfies Record<string, Source>;

export type WordKind = keyof typeof SOURCES;

const TIMEOUT_MS = 300;
/** Only these characters are safe. Others could split the word or be executed by the shell. */
const PLAIN = /^[\w.:-]+$/;

const isKind = (text: string): text is WordKind => Object.hasOwn(SOURCES, text);

/**
 * @param kinds a list such as `keys,hosts`.
 * @returns undefined if it contains no known kind.
 */
export async function completionWords(
  context: Context,
  kinds: string,
): Promise<readonly string[] | undefined> {
  const requested = kinds.split(',').filter(isKind);
  if (requested.length === 0) return undefined;
  try {
    const client = await context.client({ waitForStart: false, timeoutMs: TIMEOUT_MS });
    const found = await Promise.all(requested.map((kind) => SOURCES[kind](client)));
    return found.flat().filter((word) => PLAIN.test(word));
  } catch {
    // An error message would corrupt the line that the user is typing.
    return [];
  }
}
