/** Reads the pages of the manual, and extracts the commands from their code blocks. */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');

export const readPage = (page: string): string => readFileSync(join(root, page), 'utf8');

/** Returns README.md, all pages in docs/, and the examples' guides. */
export const pages = (): readonly string[] => [
  'README.md',
  ...globSync(['docs/**/*.md', 'examples/*/README.md'], { cwd: root }).sort(),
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

/** Returns the commands in a block. If some lines have a prompt, the others are output. */
export function typedOf(text: string): string {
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

/** Like {@link steps}, but keeps the prompts, for the machines of guide-machines.ts. */
export const guide = (name: string, filled: Filled = {}): string =>
  fill(name, filled, (text) => text);
