/**
 * Checks that src/INVARIANTS.md, test titles and source comments refer to the same invariant ids.
 */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { expect, it } from 'vitest';
import { isNode, type Node } from './syntax-tree.ts';

const root = resolve(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

const page = read('src/INVARIANTS.md');
const rules = [...page.matchAll(/^\| ([A-Z]\d+) \|/gm)].map(([, id = '']) => id);
/** Matches anything that looks like an invariant id, even an unknown one, but not `P256`. */
const ID = new RegExp(`\\b[${[...new Set(rules.map((id) => id[0]))].join('')}]\\d\\d?\\b`, 'g');

/** Returns the ids in a text, and expands ranges such as `E1 to E4`. */
function idsIn(text: string): readonly string[] {
  const ranges = [...text.matchAll(/\b([A-Z])(\d+) to \1(\d+)\b/g)].flatMap(([, kind, from, to]) =>
    Array.from({ length: Number(to) - Number(from) }, (_, i) => `${kind}${Number(from) + i}`),
  );
  return [...ranges, ...(text.match(ID) ?? [])];
}

/** Matches calls such as `it`, `it.skipIf(…)` and `describe.each(…)`. */
function isTest(callee: unknown): boolean {
  if (!isNode(callee)) return false;
  if (callee.type === 'Identifier') return /^(?:it|test|describe)$/.test(String(callee.name));
  return isTest(callee.object ?? callee.callee);
}

function textOf(title: unknown): string {
  if (!isNode(title)) return '';
  if (title.type === 'Literal') return String(title.value);
  if (title.type !== 'TemplateLiteral') return '';
  return (title.quasis as readonly { value: { raw: string } }[]).map((q) => q.value.raw).join('…');
}

function* titlesIn(node: Node): Generator<string> {
  if (node.type === 'CallExpression' && isTest(node.callee)) {
    yield textOf((node.arguments as readonly unknown[])[0]);
  }
  for (const value of Object.values(node)) {
    for (const child of Array.isArray(value) ? value : [value]) {
      if (isNode(child)) yield* titlesIn(child);
    }
  }
}

const idsOfTests = globSync('test/**/*.test.ts', { cwd: root }).flatMap((file) => {
  const tree = parseAst(read(file), { lang: 'ts' }) as unknown as Node;
  return [...titlesIn(tree)].flatMap(idsIn).map((id) => ({ id, at: file }));
});
const idsOfSource = globSync('src/**/*.ts', { cwd: root }).flatMap((file) =>
  (read(file).match(/\/\*[\s\S]*?\*\/|\/\/.*$/gm) ?? [])
    .flatMap(idsIn)
    .map((id) => ({ id, at: file })),
);

it('reads ids with two digits', () => {
  expect(rules).toContain('K10');
  expect(idsIn('K9 to K11, A10, P256').toSorted()).toEqual(['A10', 'K10', 'K11', 'K9', 'K9']);
});

it('every invariant has a test with its id in the title', () => {
  expect(rules.length).toBeGreaterThan(30);
  const tested = new Set(idsOfTests.map(({ id }) => id));
  expect(rules.filter((id) => !tested.has(id))).toEqual([]);
});

it('every invariant id in a test title or source comment is documented', () => {
  expect(idsOfSource.length).toBeGreaterThan(30);
  const unknown = [...idsOfTests, ...idsOfSource].filter(({ id }) => !rules.includes(id));
  expect(unknown).toEqual([]);
});
