/** Reads the README and the pages in docs/, and extracts the commands from their code blocks. */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');

export const readPage = (page: string): string => readFileSync(join(root, page), 'utf8');

/** Returns README.md and all pages in docs/. */
export const pages = (): readonly string[] => [
  'README.md',
  ...globSync('docs/**/*.md', { cwd: root }).sort(),
];

/** A fenced code block. */
export interface Block {
  readonly page: string;
  /** The name from the preceding `<!-- name -->` comment. */
  readonly name: string | undefined;
  readonly text: string;
}

const BLOCK = /(?:<!-- (\S+) -->\s*)?^ *```(\w*)\n([\s\S]*?)^ *```$/gm;

export const blocksOf = (page: string): readonly Block[] =>
  [...readPage(page).matchAll(BLOCK)].map(([, name, , text = '']) => ({ page, name, text }));

const PROMPT = /^\s*\w*\$ /;

/**
 * Returns the commands in a block. If some lines have a prompt, the others are output and are
 * dropped. Tests run a command on its host, so `ssh HOST` before `sudo bzzz` is dropped too.
 */
export function typedOf(block: string): string {
  const text = block.replaceAll(/\bssh \w+ (?=sudo bzzz )/g, '');
  const lines = text.split('\n');
  const prompted = lines.filter((line) => PROMPT.test(line));
  return prompted.length === 0
    ? text
    : `${prompted.map((l) => l.replace(PROMPT, '')).join('\n')}\n`;
}

/** The lines of the form `MACHINE$ COMMAND`, without their comments. */
export const promptedLines = (text: string): readonly { machine: string; command: string }[] =>
  [...text.matchAll(/^ *([\w-]+)\$ +(.*?)(?: +# .*)?$/gm)].map(
    ([, machine = '', command = '']) => ({ machine, command }),
  );

/** Maps words in a page to a test's values. */
type Filled = Readonly<Record<string, string>>;

function fill(name: string, filled: Filled, select: (text: string) => string): string {
  const block = pages()
    .flatMap(blocksOf)
    .find((one) => one.name === name);
  if (block === undefined) throw new Error(`no page has a block named ${name}`);
  let typed = select(block.text);
  for (const [word, value] of Object.entries(filled)) {
    const exactly = word.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&');
    const whole = new RegExp(`(?<![\\w-])${exactly}(?![\\w-])`, 'g');
    if (!whole.test(typed)) throw new Error(`${block.page}, ${name}: no word ${word}`);
    typed = typed.replace(whole, value);
  }
  return typed;
}

/**
 * Returns the commands in the block that follows `<!-- name -->`, on any page. Pass the name as a
 * string literal, because `test/docs/commands.test.ts` searches for these calls.
 */
export const steps = (name: string, filled: Filled = {}): string => fill(name, filled, typedOf);

/** Like {@link steps}, but keeps the prompts and `ssh`, for the machines of guide-machines.ts. */
export const guide = (name: string, filled: Filled = {}): string =>
  fill(name, filled, (text) => text);
