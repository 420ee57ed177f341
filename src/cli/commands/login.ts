/**
 * The commands `login`, `logout` and `whoami`.
 * @module
 */
import { Option } from 'commander';
import type { WhoamiResponse } from '../../schemas/access-schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fields } from '../terminal/text.ts';
import type { LoginOptions } from './login-flow.ts';

async function fetchIdentity(context: Context, client: ControlClient): Promise<WhoamiResponse> {
  if (!client.login?.link.hardened) return client.invoke('GET /v1/whoami');
  const { bestEffortRead } = await import('../terminal/remote.ts');
  const read = async (host: ControlClient): Promise<WhoamiResponse> => {
    const response = await host.invoke('GET /v1/whoami');
    return { ...response, host: host.peerId ?? response.host };
  };
  const { responses, isConfirmed } = await bestEffortRead(client, read, (me) => [
    me.user,
    me.clusterName,
    me.members,
  ]);
  if (!isConfirmed) context.warnAlways(['no other host of your link confirms this response']);
  return responses[0];
}

async function whoami(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const me = await fetchIdentity(context, client);
  const { user, caller } = me;
  const login = await context.login();
  const rows: [string, string][] = [
    user ? ['user', `${user.name}${user.admin ? ' (administrator)' : ''}`] : ['caller', caller],
    ['may', user?.may.join(', ') ?? ''],
    ...(user?.allow ?? []).map((rule): [string, string] => ['allow', rule]),
    ['expires', user?.expiresAt ?? ''],
    ['cluster', me.clusterName],
    ['host', me.members.find(({ peerId }) => peerId === me.host)?.name || me.host],
    ['known hosts', login?.link.hosts.map(({ name }) => name).join(', ') ?? ''],
  ];
  context.result(
    me,
    () => fields(rows.filter(([, value]) => value !== '')),
    () => [user?.name ?? caller],
  );
  if (login === undefined && (await context.asUser().usesSavedLogin()))
    context.inform('to act as the user who is logged in, add --login or set BZZZ_LOGIN=1');
}

const NO_BROWSER = ['sshKey', 'tokenCommand', 'out'];

export function addLogin(program: Command, act: Act): void {
  const credential = (flags: string, description: string, conflicts: string | string[]): Option =>
    new Option(flags, description).conflicts(conflicts);
  program
    .command('login')
    .description('Log in to a cluster, for all its hosts')
    .examples(
      'bzzz login LINK LINK',
      'bzzz login LINK --ssh-key ~/.ssh/id_ed25519',
      'bzzz login LINK --browser',
      'bzzz login --token-file wiki.login --out wiki.login',
    )
    .argument('[link]', 'Output of `bzzz access link` (default: the link of the saved login)')
    .argument('[second-link]', 'The link of another host, which must agree with the first')
    .option('--without <host>', 'Do not trust the one host about which the two links differ')
    .option('--ssh-key <file>', 'Private or public SSH key (default: search ssh-agent and ~/.ssh)')
    .addOption(credential('--browser', 'Sign in at the identity provider', 'sshKey'))
    .addOption(credential('--issuer <url>', 'Sign in at this identity provider', 'sshKey'))
    .addOption(credential('--client <id>', 'Client ID at the identity provider', 'sshKey'))
    .addOption(
      credential(
        '--redirect-uri <url>',
        'Loopback URL registered at the provider; sent as typed, with a free port if it has none',
        NO_BROWSER,
      ),
    )
    .addOption(
      credential(
        '--client-secret-file <file>',
        'File with the client secret, if the provider needs one',
        NO_BROWSER,
      ),
    )
    .addOption(
      credential(
        '--token-command <command>',
        'Command that prints an ID token for an audience, in a CI job',
        ['sshKey', 'browser', 'issuer', 'client'],
      ),
    )
    .addOption(
      credential(
        '--out <file>',
        'Copy the login file in --token-file, with the current hosts or those of the link',
        ['sshKey', 'browser', 'issuer', 'client', 'tokenCommand'],
      ),
    )
    .action(
      act<LoginOptions>(async (context, options, [link, second]) =>
        (await import('./login-flow.ts')).logIn(context, link, second, options),
      ),
    );
  program
    .command('logout')
    .description('End the saved login')
    .examples('bzzz logout')
    .action(act(async (context) => (await import('./login-flow.ts')).logOut(context)));
  program
    .command('whoami')
    .description('Show the user that commands act as, and their permissions')
    .examples('bzzz whoami')
    .action(act(whoami));
}
