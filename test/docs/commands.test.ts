/**
 * Checks that every command in the README and docs/ is valid. Every block of commands must also be
 * run verbatim by a test, or be listed here with the reason why it is not.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { DECLARED } from '../../src/client/routes/declared.ts';
import { blocksOf, pages, readPage, steps, typedOf } from '../support/pages.ts';
import { isBare, MISSING_ARGUMENT, usageError } from '../support/usage-error.ts';
import { commandsIn, innermost, variantsOf, wordsOf } from './shell.ts';

const root = resolve(import.meta.dirname, '../..');
const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** Whether every match of `words` in a block of docs/how-to/containers.md occurs in the manifests. */
function hasWords(name: string, words: RegExp): boolean {
  const folder = join(root, 'deploy/kubernetes');
  const files = readdirSync(folder).filter((file) => file.endsWith('.yaml'));
  const manifests = files.map((file) => readFileSync(join(folder, file), 'utf8')).join('\n');
  const named = steps(name).match(words) ?? [];
  return named.length > 0 && named.every((word) => new RegExp(`\\b${word}\\b`).test(manifests));
}

/**
 * Blocks that no test runs, by name, each with the reason and a substitute check.
 * Their `bzzz` commands are still validated.
 */
const NOT_TYPED: Readonly<Record<string, { why: string; instead: () => boolean }>> = {
  'checkout:demo': {
    why: 'the dependencies are already installed; test/cluster/demo.test.ts runs the rest',
    instead: () => scripts.demo === 'bin/bzzz demo',
  },
  'checkout:test': {
    why: 'these are the commands that run this test',
    instead: () => / npm ci\b[\s\S]* npm test\b/.test(readPage('.ci/run')),
  },
  'package:build': {
    why: 'the dependencies are those that run this test; packages for it are built uncompressed',
    instead: () =>
      readPage('.ci/run').includes(' npm ci ') &&
      readPage('test/support/service-host.ts').includes(scripts.deb.replace('node ', '')),
  },
  'npm:install': {
    why: 'it would install for all users of this machine',
    instead: () => readPage('test/cluster/npm.test.ts').includes("'install', '--global'"),
  },
  'image:build': {
    why: 'no container engine runs here',
    instead: () => existsSync(join(root, 'deploy/Dockerfile')),
  },
  'compose:up': {
    why: 'the same; test/lan/containers.test.ts starts the services of the file by hand',
    instead: () => readPage('test/lan/containers.test.ts').includes("'deploy/compose.yaml'"),
  },
  'kubernetes:begin': {
    why: 'no Kubernetes runs here; test/deploy/kubernetes.test.ts checks the manifests',
    instead: () => hasWords('kubernetes:begin', /\b(?:party|delegate|invitations|bzzz)\b/g),
  },
  'kubernetes:approve': {
    why: 'the same; test/cluster/roles.test.ts approves an invitation for delegates',
    instead: () => hasWords('kubernetes:approve', /\b(?:party|delegate)\b/g),
  },
  'kubernetes:use': {
    why: 'the same',
    instead: () => hasWords('kubernetes:use', /\bparty\b/g),
  },
};

/** The programs that commands in the docs may start with. */
const PROGRAMS = new Set(
  `adduser apt bzzz cat cd curl docker dpkg env export grep install ip journalctl kill kubectl mkdir
  mv node npm npx openssl rm sh sudo systemctl tee`.split(/\s+/),
);

/** Returns the program that a command runs, ignoring wrappers such as `sudo`. */
const programOf = (command: string): string =>
  (wordsOf(innermost(command))[0] ?? '').replace(/^\.\/bin\//, '');

const isCommand = (text: string): boolean => PROGRAMS.has(programOf(text)) || /^sudo /.test(text);

interface Found {
  readonly page: string;
  readonly command: string;
  /** Whether the command is inline in prose, where it may appear without its arguments. */
  readonly inline: boolean;
}

const blocks = pages().flatMap(blocksOf);
// The examples' source files are not shell commands. guides.test.ts checks their copies.
const typedBlocks = blocks
  .filter(({ name }) => !name?.startsWith('examples/'))
  .filter(({ text }) => commandsIn(typedOf(text)).some(isCommand));

const inlineCode = (page: string): readonly string[] =>
  [
    ...readPage(page)
      .replaceAll(/^ *```[\s\S]*?^ *```$/gm, '')
      .matchAll(/`([^`\n]+)`/g),
  ].map(([, code = '']) => code.replaceAll('\\|', '|'));

const found: readonly Found[] = [
  ...typedBlocks.flatMap(({ page, text }) =>
    commandsIn(typedOf(text)).map((command) => ({ page, command, inline: false })),
  ),
  ...[...pages(), 'SECURITY.md', 'CONTRIBUTING.md', 'test/README.md'].flatMap((page) =>
    inlineCode(page)
      .filter((code) => /\s/.test(code) && isCommand(code))
      .flatMap((code) => variantsOf(code).flatMap(commandsIn))
      .map((command) => ({ page, command, inline: true })),
  ),
];

/** Replaces an upper-case placeholder by `2`, which is valid as both a string and a number. */
const filledIn = (word: string): string => (/^[A-Z][A-Z0-9,…]*$/.test(word) ? '2' : word);

/**
 * Whether the text only mentions a command or option: `bzzz key create`, `bzzz init --node-name`.
 */
const isMention = (command: string, parserError = ''): boolean =>
  ((isBare(command) || command.endsWith(' …')) && MISSING_ARGUMENT.test(parserError)) ||
  (/ --[\w-]+$/.test(command) && parserError.includes('argument missing'));

/** Whether a file or folder starts with this prefix, which is how vitest matches paths. */
const existsWithPrefix = (path: string): boolean =>
  readdirSync(dirname(path)).some((name) => name.startsWith(basename(path)));

/** Returns what is wrong with a command, without running it. */
async function problemOf({ command, inline }: Found): Promise<string | undefined> {
  const bare = innermost(command);
  const [, ...args] = wordsOf(bare);
  switch (programOf(command)) {
    case 'bzzz': {
      if (inline && /^(?:…|\.\.\.)?$/.test(args.join(' '))) return undefined;
      const parserError = await usageError(args.map(filledIn));
      return inline && isMention(bare, parserError) ? undefined : parserError;
    }
    case 'npm': {
      const script = args[0] === 'run' ? args[1] : undefined;
      return script === undefined || script in scripts ? undefined : `no script ${script}`;
    }
    case 'node':
    case 'npx': {
      const gone = args.filter(
        (arg) => /^(?:test|bench|src)\//.test(arg) && !existsWithPrefix(arg),
      );
      return gone.length === 0 ? undefined : `there is no ${gone}`;
    }
    case 'curl': {
      const path = args
        .map((arg) => /^(?:https?:\/\/[\w.:]+|\$BZZZ_API_URL)(\/[^?]*)/.exec(arg)?.[1])
        .find(Boolean);
      const declared = Object.keys(DECLARED).map((route) => route.split(' ')[1]);
      const paths = [...declared, '/openapi.json', '/metrics', '/readyz'];
      return path !== undefined && paths.includes(path) ? undefined : `no route ${path}`;
    }
    case 'systemctl': {
      const known =
        /^systemctl (?:(?:status|start|stop|restart|reload|edit) bzzz|daemon-reload|reload ssh|enable --now [\w.-]+)$/;
      return known.test(bare) ? undefined : 'not what the service is told';
    }
    default:
      return undefined;
  }
}

/** The name of each block that a test runs, found by searching for calls of `steps` and `guide`. */
const typedByTests: ReadonlySet<string> = new Set(
  readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts') || name.endsWith('guide-procedures.ts'))
    .flatMap((name) => [
      ...readFileSync(join(root, 'test', name), 'utf8').matchAll(
        /\b(?:steps|guide)\(\s*'([^']+)'/g,
      ),
    ])
    .map(([, name = '']) => name),
);

describe('commands in the docs', () => {
  it('are found in code blocks and in prose', () => {
    expect(typedBlocks.length).toBeGreaterThan(20);
    expect(found.filter(({ inline }) => inline).length).toBeGreaterThan(100);
  });

  it('exist and have their required arguments', async () => {
    const wrong: string[] = [];
    for (const one of found) {
      const fault = await problemOf(one);
      if (fault !== undefined) wrong.push(`${one.page}: ${one.command}: ${fault}`);
    }
    expect(wrong).toEqual([]);
  });

  it('never run sudo through ssh without a terminal, on which it can ask for a password', () => {
    const lacksTerminal = /^.*\bssh (?!-t )\S+ ['"]?sudo\b.*$/gm;
    const lines = pages().flatMap((page) => readPage(page).match(lacksTerminal) ?? []);
    expect(lines.filter((line) => !line.includes('`sudo` needs no password'))).toEqual([]);
  });

  it('create no key without a spare holder', () => {
    const shapes = found.flatMap(({ page, command }) => {
      const threshold = /key (?:create|reshare) .*--threshold (\d+)/.exec(command)?.[1];
      const counts = [...command.matchAll(/--(?:parties |role \w+=)(\d+)/g)].map(([, n]) =>
        Number(n),
      );
      const named = /--participants (\S+)/.exec(command)?.[1]?.split(',').length ?? 0;
      const holders = counts.reduce((sum, n) => sum + n, named);
      return threshold === undefined ? [] : { page, spare: holders - Number(threshold) };
    });
    expect(shapes.length).toBeGreaterThan(20);
    expect(shapes.filter(({ spare }) => spare < 1)).toEqual([]);
  });

  it('are run by a test or have a listed exception, if they are in a code block', () => {
    const untyped = typedBlocks
      .filter(({ name = '' }) => !typedByTests.has(name))
      .filter(({ name = '' }) => NOT_TYPED[name]?.instead() !== true)
      .map(({ page, name, text }) => `${page} ${name ?? 'without a name'}: ${text.split('\n')[0]}`);
    expect(untyped).toEqual([]);
  });

  it('are equal in all blocks of one name, because tests run only the first', () => {
    const unindented = (text = ''): string => text.replaceAll(/^ +/gm, '');
    const differing = blocks.filter(
      ({ name, text }) =>
        name !== undefined &&
        unindented(text) !== unindented(blocks.find((first) => first.name === name)?.text),
    );
    expect(differing).toEqual([]);
  });

  it('have exceptions only for existing blocks that no test runs', () => {
    const names = blocks.flatMap(({ name }) => name ?? []);
    expect(Object.keys(NOT_TYPED).filter((name) => !names.includes(name))).toEqual([]);
    expect(Object.keys(NOT_TYPED).filter((name) => typedByTests.has(name))).toEqual([]);
  });
});
