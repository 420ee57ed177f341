/**
 * Generates the man(7) pages from the command definitions, so that they match `--help`.
 * @module
 */
import type { Command, Option } from 'commander';
import { examplesOf } from '../../src/cli/terminal/examples.ts';
import { SETTING_LIST } from '../../src/config/config.ts';

const SETTING_FLAGS = new Set(SETTING_LIST.map(([, { flag }]) => flag));

/** The entries of the FILES section. */
const FILES = [
  ['/etc/bzzz/config.yaml', 'Configuration file of the system service'],
  [
    '/var/lib/bzzz',
    'Data directory of the system service, with its identity, roster, records and key shares',
  ],
  ['/run/bzzz/control.sock', 'Control socket for users in the bzzz group'],
] as const;

/** Escapes a line of text for troff. */
const escapeTroff = (text: string): string =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll('`', '')
    .replace(/^(?=[.'])/, '\\&');

const item = (term: string, text: string): string =>
  `.TP\n.B ${escapeTroff(term)}\n${escapeTroff(text)}\n`;

const optionItem = ({ flags, description }: Option): string => item(flags, description);

/** Renders a command's options, and notes if it also accepts a flag for every setting. */
function optionsOf(command: Command): string {
  const settings = command.options.filter(({ long }) => SETTING_FLAGS.has(long ?? ''));
  const takesAll = settings.length > SETTING_FLAGS.size / 2;
  const own = command.options.filter((option) => !(takesAll && settings.includes(option)));
  const shown = own.filter(({ hidden }) => !hidden).map(optionItem);
  if (takesAll)
    shown.push(`.PP\nThis command also accepts an option for every setting. See SETTINGS.\n`);
  return shown.length === 0 ? '' : `.RS\n${shown.join('')}.RE\n`;
}

/** Renders a command's examples verbatim. */
function examples(command: Command): string {
  const lines = examplesOf(command).map((line) => `${escapeTroff(line)}\n`);
  return lines.length === 0 ? '' : `.RS\n.PP\n.nf\n${lines.join('')}.fi\n.RE\n`;
}

/** Renders an entry for each runnable command, including subcommands. */
function commandsBelow(parent: Command, path: string): string {
  const help = parent.createHelp();
  return help
    .visibleCommands(parent)
    .filter((command) => command.name() !== 'help')
    .map((command) => {
      const name = `${path}${command.name()}`;
      const below = commandsBelow(command, `${name} `);
      const args = command.registeredArguments.map((argument) =>
        argument.required ? `<${argument.name()}>` : `[${argument.name()}]`,
      );
      const aliases = command.aliases().map((alias) => ` (alias: ${path}${alias})`);
      const text = help.subcommandDescription(command) + aliases.join('');
      const entry = item([name, ...args].join(' '), text);
      return `${entry}${optionsOf(command)}${examples(command)}${below}`;
    })
    .join('');
}

/** @returns bzzz(1). */
export function manualPage(program: Command, version: string): string {
  const settings = SETTING_LIST.filter(([, { clientOnly: isClientOnly }]) => !isClientOnly).map(
    ([, { flag, env, yaml, doc, defaultText }]) =>
      item(`${flag}, ${env}, ${yaml}`, `${doc} (default: ${defaultText})`),
  );
  return `.TH BZZZ 1 "" "bzzz ${version}"
.SH NAME
bzzz \\- threshold signing for small clusters
.SH SYNOPSIS
.B bzzz
.RI [ options ]
.I command
.RI [ arguments ]
.SH DESCRIPTION
${escapeTroff(program.description())}.
Each host runs a daemon and holds shares of the cluster's keys. A threshold of those hosts can sign
together using FROST (RFC 9591), without reconstructing the private key.
.SH COMMANDS
${commandsBelow(program, '')}.SH OPTIONS
All commands accept the following options.
${program.options.map(optionItem).join('')}.SH SETTINGS
Each setting can be specified as a command\\-line option, an environment variable or a key in the
configuration file, in that order of precedence.
${settings.join('')}.SH FILES
${FILES.map(([path, text]) => item(path, text)).join('')}.SH SEE ALSO
.BR age\\-plugin\\-bzzz (1),
.BR bzzz\\-git (1)
.PP
The full documentation, including exit codes and JSON formats, is in
.IR /usr/share/doc/bzzz/docs .
`;
}

/** @returns bzzz-git(1). */
export const gitManualPage = (version: string): string => `.TH BZZZ\\-GIT 1 "" "bzzz ${version}"
.SH NAME
bzzz\\-git \\- sign git commits and tags with a threshold key
.SH SYNOPSIS
.B git config gpg.ssh.program bzzz\\-git
.SH DESCRIPTION
git runs this program in place of
.BR ssh\\-keygen (1).
It sends signing requests to the bzzz daemon together with the commit or tag, so that operators see
its author and subject before they approve. All other calls are passed to ssh\\-keygen.
.SH SEE ALSO
.BR bzzz (1),
.BR git\\-config (1),
.I /usr/share/doc/bzzz/docs/how-to/sign-commits.md
`;

/** @returns bzzz-ssh-revoked(8). */
export const revokedManualPage = (
  version: string,
): string => `.TH BZZZ\\-SSH\\-REVOKED 8 "" "bzzz ${version}"
.SH NAME
bzzz\\-ssh\\-revoked \\- update sshd's list of revoked certificates
.SH SYNOPSIS
.B bzzz\\-ssh\\-revoked
[CONFIG [OUTPUT]]
.SH DESCRIPTION
Downloads and verifies the revocation lists of SSH certificate authorities, and compiles them into
one file for RevokedKeys. The option \\-\\-help describes the configuration.
.SH SEE ALSO
.BR sshd_config (5),
.I /usr/share/doc/bzzz/docs/reference/ssh-ca.md
`;

/** @returns age-plugin-bzzz(1). */
export const ageManualPage = (
  version: string,
): string => `.TH AGE\\-PLUGIN\\-BZZZ 1 "" "bzzz ${version}"
.SH NAME
age\\-plugin\\-bzzz \\- decrypt age files with a threshold key
.SH SYNOPSIS
.B bzzz key export NAME \\-\\-format age\\-identity \\-\\-out IDENTITY
.br
.B age \\-\\-decrypt \\-\\-identity IDENTITY FILE
.SH DESCRIPTION
.BR age (1)
runs this program for identities that start with AGE\\-PLUGIN\\-BZZZ\\-1.
It asks the bzzz daemon to decrypt the file key with the holders of an x25519 key, and waits up to
ten minutes for approval. The identity contains only the public key.
.SH SEE ALSO
.BR bzzz (1),
.BR age (1),
.I /usr/share/doc/bzzz/docs/how-to/age-backups.md
`;
