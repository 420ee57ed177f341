/**
 * Logs in and out. A login tries the user's credentials until the cluster accepts one, and saves
 * nothing before that.
 * @module
 */

import { type Link, type Provider, parseLink } from '../../access/link.ts';
import type { HostAddress } from '../../access/types.ts';
import {
  createProver,
  deleteSavedLogin,
  readSavedLogin,
  saveLogin,
} from '../../auth/credentials/saved-login.ts';
import { findSshKeys, type SshKey, sshKeyAt } from '../../auth/credentials/ssh-keys.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { hasSavedLogin } from '../../base/home-shell.ts';
import {
  hasHost,
  isLink,
  isPlaceholder,
  MIN_WITNESSES,
  trustedLink,
} from '../../client/known-hosts.ts';
import { mergeLinks } from '../../client/merge-links.ts';
import { Login, witnessEntry } from '../../client/node/login.ts';
import { formatLoginFile } from '../../client/node/login-file.ts';
import type { CredentialSource } from '../../client/node/login-keys.ts';
import { idOf, LoginStore } from '../../client/node/login-store.ts';
import { bestEffortRead } from '../../client/quorum-read.ts';
import { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { loginFailover } from '../terminal/failover.ts';
import { readLine } from '../terminal/input.ts';
import { requireSafeOverwrite, writeOutput } from '../terminal/output-file.ts';
import { readSecretText } from '../terminal/secret-input.ts';
import { fields, visible } from '../terminal/text.ts';

export interface LoginOptions {
  readonly sshKey?: string;
  readonly browser?: boolean;
  readonly issuer?: string;
  readonly client?: string;
  readonly redirectUri?: string;
  readonly clientSecretFile?: string;
  readonly tokenCommand?: string;
  readonly out?: string;
  readonly without?: string;
}

interface Accepted {
  readonly login: Login;
  readonly store: LoginStore;
  readonly user: string;
  readonly isAdmin: boolean;
}

/** Hosts limit failed logins. */
const KEYS_TRIED = 10;

const sourceOf = ({ type, fingerprint, file, agent }: SshKey): CredentialSource => ({
  type,
  fingerprint,
  file,
  agent,
});

const nameOf = ({ file, fingerprint }: SshKey): string => file ?? fingerprint;

/** Returns undefined if there is none. A damaged login is about to be replaced or deleted. */
function previousLogin({ io: { env } }: Context): Login | undefined {
  try {
    return readSavedLogin({ env });
  } catch (thrown) {
    if (thrown instanceof BzzzError) return undefined;
    throw thrown;
  }
}

/** A link, and the hosts that an earlier login with it has learned of, which are not witnesses. */
type Target = Link & {
  readonly known?: readonly HostAddress[];
  readonly former?: readonly string[];
};

const savedTarget = ({ link, linkedHosts, knownHosts, formerHosts }: Login): Target => ({
  ...link,
  hosts: linkedHosts,
  known: knownHosts,
  former: formerHosts,
});

async function authenticate(
  context: Context,
  { known, former = [], ...link }: Target,
  credential: CredentialSource,
): Promise<Accepted> {
  const { io, signal } = context;
  const tell = (text: string): void => void io.err.write(`${visible(text)}\n`);
  const store = new LoginStore();
  if (known) await store.set('hosts', known);
  if (link.hardened) await store.set('former', former);
  const login = new Login({ id: '', link, credential }, store, {
    prover: createProver({ env: io.env, signal, tell }),
    onWarning: ({ message }) => tell(`warning: ${message}`),
  });
  const selected = await context.endpoints();
  const timeoutMs = context.callTimeoutMs(0);
  // Asking all hosts first keeps a wrong credential from being tried twice on each.
  if (selected.length === 0) await login.refresh(timeoutMs);
  await login.select(selected);
  const failover = loginFailover(login, selected);
  const client = new ControlClient({ socketPath: '', failover, timeoutMs, signal });
  const readIsAdmin = async (host: ControlClient): Promise<boolean> =>
    (await host.invoke('GET /v1/whoami')).user?.admin === true;
  // Before the hardening, only one host may have installed the access list so far.
  const [isAdmin] = link.hardened
    ? (await bestEffortRead(client, readIsAdmin)).responses
    : [await readIsAdmin(client)];
  return { login, store, user: (await login.signer()).user, isAdmin };
}

/**
 * A false link could name another application, and its hosts could use the ID token there. A provider
 * with a running session shows the user nothing.
 */
async function confirmProvider({ interactive, io }: Context, link: Link, provider: Provider) {
  if (!interactive) return;
  const hosts = link.hosts.map(({ endpoints }) => endpoints[0]).join(', ');
  const text = `This signs in to the application "${provider.client}" at ${provider.issuer}, and sends its ID token to ${hosts}.`;
  io.err.write(`${visible(text)}\nContinue? [y/N] `);
  if (/^y(?:es)?$/i.test(await readLine(io.stdin))) return;
  throw new BzzzError('BAD_USAGE', 'the sign-in was not confirmed', {
    why: 'the identity provider was not contacted',
    hint: 'check the link with an administrator; --issuer URL with --client ID skips this question',
  });
}

async function providerOf(context: Context, link: Link, { issuer, client }: LoginOptions) {
  const { providers } = link;
  // The link may be older than the provider's first user.
  if (issuer && client) return { type: 'browser', issuer, client } as const;
  const [provider, other] = providers.filter(
    (one) => one.issuer === (issuer ?? one.issuer) && one.client === (client ?? one.client),
  );
  if (provider !== undefined && other === undefined) {
    await confirmProvider(context, link, provider);
    return { type: 'browser', ...provider } as const;
  }
  const problem = other ? 'several identity providers' : `no identity provider ${issuer ?? ''}`;
  throw new BzzzError('BAD_USAGE', `the link has ${problem.trim()}`, {
    why: `its providers are: ${providers.map((one) => `${one.issuer} (${one.client})`).join(', ') || 'none'}`,
    hint: other
      ? 'choose one with --issuer URL and --client ID'
      : 'ask an administrator for a new link',
  });
}

/**
 * A host reveals whether it knows a key only after that key has signed. Keys that sign silently are
 * therefore tried in turn, but one that prompts only if it is the last possibility.
 */
async function searchCredentials(
  context: Context,
  link: Target,
  previous: CredentialSource | undefined,
): Promise<Accepted> {
  if (previous !== undefined && previous.type !== 'ssh')
    return authenticate(context, link, previous);
  const skipped: string[] = [];
  const all = await findSshKeys(context.io.env, previous, (reason) => skipped.push(reason));
  const known = all.filter(({ fingerprint }) => fingerprint === previous?.fingerprint);
  const others = all.filter((key) => !known.includes(key));
  const isChoice = others.filter(({ prompts }) => prompts).length + link.providers.length > 1;
  const keys = [...known, ...others.filter(({ prompts }) => !(prompts && isChoice))];
  const tried = keys.slice(0, KEYS_TRIED);
  const reasons: string[] = [];
  for (const key of tried) {
    try {
      return await authenticate(context, link, sourceOf(key));
    } catch (thrown) {
      const { code, details } = toBzzzError(thrown);
      const isKeyProblem = code === 'UNAUTHORISED' && (details.login ?? 'unknown') === 'unknown';
      if (!isKeyProblem || all.length + link.providers.length === 1) throw thrown;
      reasons.push(details.login ? `no user has ${nameOf(key)}` : errorText(thrown));
    }
  }
  const untried = all.filter((key) => !tried.includes(key)).map(nameOf);
  const hasProvider = link.providers.length > 0;
  if (untried.length > 0) {
    throw new BzzzError('BAD_USAGE', 'cannot tell which credential to log in with', {
      why: [...reasons, `not tried: ${untried.join(', ')}`].join('; '),
      hint: `choose a key with --ssh-key FILE${hasProvider ? ', or sign in with --browser' : ''}`,
    });
  }
  if (hasProvider) return authenticate(context, link, await providerOf(context, link, {}));
  throw new BzzzError('UNAUTHORISED', `you have no SSH key for cluster ${link.clusterName}`, {
    why: [...reasons, ...skipped].join('; ') || 'there is no key in the ssh-agent or in ~/.ssh',
    hint: 'specify the key with --ssh-key FILE, or send your public key to an administrator for `bzzz user add`',
  });
}

async function chosenCredential(
  context: Context,
  link: Link,
  options: LoginOptions,
): Promise<CredentialSource | undefined> {
  const { sshKey, tokenCommand, browser, issuer, client, redirectUri, clientSecretFile } = options;
  if (sshKey !== undefined) return sourceOf(await sshKeyAt(context.io.env, sshKey));
  if (tokenCommand !== undefined) return { type: 'command', command: tokenCommand };
  if ((browser ?? issuer ?? client ?? redirectUri ?? clientSecretFile) === undefined)
    return undefined;
  return {
    ...(await providerOf(context, link, options)),
    ...(redirectUri !== undefined && { redirectUri }),
    ...(clientSecretFile !== undefined && {
      clientSecret: await readClientSecret(clientSecretFile),
    }),
  };
}

async function readClientSecret(path: string): Promise<string> {
  const hint = 'specify a file that contains only the client secret';
  const options = { what: 'client secret file', maxBytes: 4_096, hint };
  return (await readSecretText(path, options)).trim();
}

function printLogin(context: Context, { login, user }: Accepted, warnings: string[]): void {
  const { clusterId, clusterName, hosts } = login.link;
  const { credential } = login;
  const sshKey = credential.type === 'ssh' ? (credential.file ?? credential.fingerprint) : null;
  const witnesses = trustedLink(login)
    .hosts.filter((host) => !isPlaceholder(host))
    .map(({ peerId, name }) => ({ peerId, name }));
  context.warn(warnings);
  context.result(
    { user, clusterId, clusterName, hosts, witnesses, sshKey, warnings },
    () =>
      fields([
        ['logged in as', user],
        ['cluster', clusterName],
        ['hosts', hosts.map(({ name }) => name).join(', ')],
        ...witnesses.map(({ peerId, name }) => ['trusts', `${peerId} (${name})`] as const),
        ...(sshKey === null ? [] : [['SSH key', sshKey] as const]),
      ]),
    () => [user],
  );
}

/** A workload that cannot keep state needs a new file before most of its hosts are replaced. */
async function copyLoginFile(context: Context, link: Link | undefined, out: string | undefined) {
  const old = await context.login();
  if (old?.credential.type !== 'key' || out === undefined) {
    throw new BzzzError('BAD_USAGE', '--out and a login file in --token-file require each other', {
      why: 'a login file works without `bzzz login`, which only updates its list of hosts',
      hint: 'run `bzzz whoami --token-file FILE` to check a login file',
    });
  }
  const accepted = await authenticate(context, link ?? trustedLink(old), old.credential);
  const { seed } = old.credential;
  await requireSafeOverwrite(context, out, ({ head }) => Buffer.from(head).includes(seed));
  const text = formatLoginFile(Buffer.from(seed, 'base64url'), trustedLink(accepted.login));
  await writeOutput(context, out, Buffer.from(text), { secret: true });
  printLogin(context, accepted, []);
}

function readLink(text: string): Link {
  const link = parseLink(text);
  if (isLink(link)) return link;
  const hint = 'ask an administrator for the output of `bzzz access link`';
  throw new BzzzError('BAD_REQUEST', 'the link has no host with a valid address', { hint });
}

function readOneOfTwo(position: 'first' | 'second', text: string): Link {
  try {
    return readLink(text);
  } catch (thrown) {
    const { code, hint } = toBzzzError(thrown);
    throw new BzzzError(code, `cannot use the ${position} link`, { why: errorText(thrown), hint });
  }
}

function givenLink(
  context: Context,
  first: string | undefined,
  second: string | undefined,
  without: string | undefined,
): Link | undefined {
  if (first !== undefined && second !== undefined)
    return mergeLinks(readOneOfTwo('first', first), readOneOfTwo('second', second), without);
  if (without !== undefined) {
    throw new BzzzError('BAD_USAGE', '--without requires two links', {
      hint: 'run `bzzz access link` on two hosts, and specify both links',
    });
  }
  const link = first === undefined ? undefined : readLink(first);
  if (link?.hardened && link.hosts.length > 1 && !context.json && !context.quiet) {
    context.io.err.write(
      "note: if a host printed this link, confirm it with another host's: `bzzz login LINK LINK`; a link from an administrator's own machine is enough\n",
    );
  }
  return link;
}

export async function logIn(
  context: Context,
  first: string | undefined,
  second: string | undefined,
  options: LoginOptions,
): Promise<void> {
  const given = givenLink(context, first, second, options.without);
  if ((options.out ?? context.options.tokenFile) !== undefined)
    return copyLoginFile(context, given, options.out);
  const { env } = context.io;
  const previous = previousLogin(context);
  const link = given ?? savedTarget(readSavedLogin({ env }));
  const { known: _, former: _former, ...saved }: Target = link;
  const isSameCluster = previous?.link.clusterId === link.clusterId;
  const chosen = await chosenCredential(context, link, options);
  const accepted = await (chosen
    ? authenticate(context, link, chosen)
    : searchCredentials(context, link, isSameCluster ? previous.credential : undefined));
  const { login, store, user } = accepted;
  const { credential } = login;
  // Running agents keep working if the same user logs in again in the same way.
  const key = credential.type === 'ssh' ? credential.fingerprint : credential.type;
  const id = idOf(`${link.clusterId} ${user} ${key}`);
  // The same user's tokens stay valid, because ending one cancels its running requests.
  if (previous?.id !== id) await previous?.endTokens();
  // A new link overrides the hosts that an earlier login has learned.
  await store.set('hosts', login.knownHosts);
  // Those hosts do not become witnesses by logging in again.
  const linked = login.linkedHosts;
  const hosts =
    linked.length < MIN_WITNESSES
      ? trustedLink({ linkedHosts: linked, link: login.link }).hosts
      : linked;
  if (link.hardened) await store.set(witnessEntry(hosts), hosts);
  await saveLogin(env, { id, link: { ...saved, hosts }, credential }, store);

  const warnings: string[] = [];
  if (previous && !isSameCluster)
    warnings.push(
      previous.link.clusterName === link.clusterName
        ? `this replaces your login to another cluster named ${link.clusterName}: its ID is ${previous.link.clusterId}, and the new one's is ${link.clusterId}`
        : `this replaces your login to cluster ${previous.link.clusterName}`,
    );
  const lost = hosts.filter((host) => !hasHost(login.knownHosts, host)).map(({ name }) => name);
  if (lost.length > 0) {
    warnings.push(
      `your link includes ${lost.join(', ')}, which the cluster has removed or replaced, so commands may need all its other hosts; log in with the output of \`bzzz access link\` on ${link.hardened ? 'two hosts' : 'a host'}`,
    );
  }
  if (!(await context.usesSavedLogin())) {
    warnings.push(
      (await context.isRemote())
        ? 'commands still use the configured token; add --login to act as this user'
        : 'commands still use your local daemon; add --login or set BZZZ_LOGIN=1 to act as this user',
    );
  }
  printLogin(context, accepted, warnings);
  if (accepted.isAdmin && !isSameCluster)
    context.inform(
      'next: create a key with `bzzz key create NAME`, or add users with `bzzz user add`',
    );
}

export async function logOut(context: Context): Promise<void> {
  if (context.options.tokenFile !== undefined) {
    throw new BzzzError('BAD_USAGE', 'cannot log out of a token file or login file', {
      hint: 'withdraw it with `bzzz user remove NAME` or `bzzz token revoke NAME`',
    });
  }
  const { env } = context.io;
  const loggedOut = hasSavedLogin(env);
  // This reads the tokens at once. The files go first, so that no program can log in again.
  const ended = previousLogin(context)?.endTokens();
  deleteSavedLogin(env);
  const warnings = ((await ended) ?? []).map(
    (name) => `${name} did not confirm the logout; its token expires within an hour`,
  );
  context.warn(warnings);
  context.result({ loggedOut, warnings }, () => (loggedOut ? 'logged out\n' : 'not logged in\n'));
}
