/**
 * Every command in the README and below docs/ is one that today's program takes, and every block of
 * commands is typed by a test as it stands, or is named here with the reason why not.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ROUTES } from '../../src/api/routes.ts';
import { complaint, isBare, NEEDS_MORE } from '../support/complaint.ts';
import { blocksOf, pages, readPage, steps, typedOf } from '../support/pages.ts';
import { commandsIn, innermost, variantsOf, wordsOf } from './shell.ts';

const root = resolve(import.meta.dirname, '../..');
const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** Whether the manifests name everything that a block of docs/containers.md does. */
function hasWords(name: string, words: RegExp): boolean {
  const folder = join(root, 'deploy/kubernetes');
  const files = readdirSync(folder).filter((file) => file.endsWith('.yaml'));
  const manifests = files.map((file) => readFileSync(join(folder, file), 'utf8')).join('\n');
  const named = steps(name, 'docs/containers.md').match(words) ?? [];
  return named.length > 0 && named.every((word) => new RegExp(`\\b${word}\\b`).test(manifests));
}

/**
 * Blocks that no test types, by `page name`: why, and what is looked at in their place. Their
 * commands of `bzzz` are checked as all others are.
 */
const NOT_TYPED: Readonly<Record<string, { why: string; instead: () => boolean }>> = {
  'README.md package:build': {
    why: 'the dependencies are those that run this test; packages for it are built uncompressed',
    instead: () =>
      readPage('.ci/run').includes('\nnpm ci') &&
      readPage('test/support/service-host.ts').includes(scripts.deb.replace('node ', '')),
  },
  'docs/install.md npm:install': {
    why: 'it would install for all users of this machine',
    instead: () => readPage('test/cluster/npm.test.ts').includes("'install', '--global'"),
  },
  'docs/containers.md image:build': {
    why: 'no container engine runs here',
    instead: () => existsSync(join(root, 'deploy/Dockerfile')),
  },
  'docs/containers.md compose:up': {
    why: 'the same; test/lan/containers.test.ts starts the services of the file by hand',
    instead: () => readPage('test/lan/containers.test.ts').includes("'deploy/compose.yaml'"),
  },
  'docs/containers.md kubernetes:begin': {
    why: 'no Kubernetes runs here; test/deploy/kubernetes.test.ts checks the manifests',
    instead: () => hasWords('kubernetes:begin', /\b(?:party|delegate|invitations|bzzz)\b/g),
  },
  'docs/containers.md kubernetes:use': {
    why: 'the same',
    instead: () => hasWords('kubernetes:use', /\bparty\b/g),
  },
};

/** Words with which commands in the docs begin. */
const PROGRAMS = new Set(
  `adduser apt bzzz cat cd curl docker dpkg env export grep install ip journalctl kill kubectl mkdir
  mv node npm npx openssl rm sh sudo systemctl tee`.split(/\s+/),
);

/** The program that a command begins with, whatever is in front of it. */
const programOf = (command: string): string =>
  (wordsOf(innermost(command))[0] ?? '').replace(/^\.\/bin\//, '');

const isCommand = (text: string): boolean => PROGRAMS.has(programOf(text)) || /^sudo /.test(text);

interface Found {
  readonly page: string;
  readonly command: string;
  /** In running text, where a command may be named without its arguments. */
  readonly inline: boolean;
}

const blocks = pages().flatMap(blocksOf);
const typedBlocks = blocks.filter(({ text }) => commandsIn(typedOf(text)).some(isCommand));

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
  ...[...pages(), 'SECURITY.md', 'CONTRIBUTING.md'].flatMap((page) =>
    inlineCode(page)
      .filter((code) => /\s/.test(code) && isCommand(code))
      .flatMap((code) => variantsOf(code).flatMap(commandsIn))
      .map((command) => ({ page, command, inline: true })),
  ),
];

/** A word in capitals stands for something; what the parser counts may stand for a number. */
const filledIn = (word: string): string => (/^[A-Z][A-Z0-9,…]*$/.test(word) ? '2' : word);

/** A command or an option that is only named: `bzzz key create`, `bzzz init --node-name`. */
const isMention = (command: string, said = ''): boolean =>
  ((isBare(command) || command.endsWith(' …')) && NEEDS_MORE.test(said)) ||
  (/ --[\w-]+$/.test(command) && said.includes('argument missing'));

/** Whether there is a file or folder whose name begins so, which is how the test runner takes it. */
const begins = (path: string): boolean =>
  readdirSync(dirname(path)).some((name) => name.startsWith(basename(path)));

/** What is wrong with a command, as far as it can be told without carrying it out. */
async function faultOf({ command, inline }: Found): Promise<string | undefined> {
  const bare = innermost(command);
  const [, ...args] = wordsOf(bare);
  switch (programOf(command)) {
    case 'bzzz': {
      if (inline && /^(?:…|\.\.\.)?$/.test(args.join(' '))) return undefined;
      const said = await complaint(args.map(filledIn));
      return inline && isMention(bare, said) ? undefined : said;
    }
    case 'npm': {
      const script = args[0] === 'run' ? args[1] : undefined;
      return script === undefined || script in scripts ? undefined : `no script ${script}`;
    }
    case 'node':
    case 'npx': {
      const gone = args.filter((arg) => /^(?:test|bench|src)\//.test(arg) && !begins(arg));
      return gone.length === 0 ? undefined : `there is no ${gone}`;
    }
    case 'curl': {
      const path = args.map((arg) => /^https?:\/\/[\w.:]+(\/[^?]*)/.exec(arg)?.[1]).find(Boolean);
      const paths = [...ROUTES.map((route) => route.path), '/openapi.json', '/metrics', '/readyz'];
      return path !== undefined && paths.includes(path) ? undefined : `no route ${path}`;
    }
    case 'systemctl': {
      const known =
        /^systemctl (?:(?:status|start|stop|restart|reload|edit) bzzz|daemon-reload|enable --now [\w-]+)$/;
      return known.test(bare) ? undefined : 'not what the service is told';
    }
    default:
      return undefined;
  }
}

/** `page name` of the blocks that tests type: calls of `steps` with both in quotes. */
const typedByTests: ReadonlySet<string> = new Set(
  readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .flatMap((name) => [
      ...readFileSync(join(root, 'test', name), 'utf8').matchAll(
        /\bsteps\(\s*'([^']+)'(?:,\s*'([^']+)')?/g,
      ),
    ])
    .map(([, name, page = 'README.md']) => `${page} ${name}`),
);

describe('commands in the docs', () => {
  it('are found', () => {
    expect(typedBlocks.length).toBeGreaterThan(20);
    expect(found.filter(({ inline }) => inline).length).toBeGreaterThan(100);
  });

  it('are commands that the program has, with what they need', async () => {
    const wrong: string[] = [];
    for (const one of found) {
      const fault = await faultOf(one);
      if (fault !== undefined) wrong.push(`${one.page}: ${one.command}: ${fault}`);
    }
    expect(wrong).toEqual([]);
  });

  it('in blocks are typed by a test, or it is said why not', () => {
    const untyped = typedBlocks
      .filter(({ page, name }) => !typedByTests.has(`${page} ${name}`))
      .filter(({ page, name }) => NOT_TYPED[`${page} ${name}`]?.instead() !== true)
      .map(({ page, name, text }) => `${page} ${name ?? 'without a name'}: ${text.split('\n')[0]}`);
    expect(untyped).toEqual([]);
  });

  it('are named once on each page, and the exceptions are there', () => {
    const names = blocks.flatMap(({ page, name }) =>
      name === undefined ? [] : [`${page} ${name}`],
    );
    expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
    expect(Object.keys(NOT_TYPED).filter((name) => !names.includes(name))).toEqual([]);
    expect(Object.keys(NOT_TYPED).filter((name) => typedByTests.has(name))).toEqual([]);
  });
});
