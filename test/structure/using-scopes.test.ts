/**
 * A lint rule that Biome lacks. `using` disposes of its value when the function returns, so a
 * promise that is returned without `await` continues with a wiped secret or a closed file.
 */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { expect, it } from 'vitest';
import { isNode, type Node } from './syntax-tree.ts';

/** Without types, any call may return a promise, unless it is awaited or part of a literal. */
function mayBePromise(node: unknown): boolean {
  if (!isNode(node)) return false;
  if (node.type === 'CallExpression') return true;
  if (node.type === 'NewExpression') return (node.callee as Node).name === 'Promise';
  const branches = node.type === 'LogicalExpression' ? [node.left, node.right] : [];
  return [...branches, node.consequent, node.alternate, node.expression].some(mayBePromise);
}

/** Returns the lines on which an asynchronous function returns a call from a `using` scope. */
function unawaitedReturns(source: string): readonly number[] {
  const lines: number[] = [];
  function visit(node: Node, isAsync: boolean, inUsing: boolean): void {
    if (node.type.includes('Function')) {
      const { start = 0, end = 0 } = (node.returnType ?? {}) as Partial<Node>;
      isAsync = node.async === true || /^:\s*Promise</.test(source.slice(start, end));
      inUsing = false;
    }
    if (node.type === 'ReturnStatement' && isAsync && inUsing && mayBePromise(node.argument))
      lines.push(source.slice(0, node.start).split('\n').length);
    for (const child of Object.values(node).flat().filter(isNode)) {
      visit(child, isAsync, inUsing);
      if (child.type === 'VariableDeclaration' && String(child.kind).endsWith('using'))
        inUsing = true;
    }
  }
  visit(parseAst(source, { lang: 'ts' }) as unknown as Node, false, false);
  return lines;
}

it.each([
  ['async function f() { using a = b(); return g(a); }', true],
  ['async function f() { await using a = b(); if (a) { return a ? null : g(a); } }', true],
  ['function f(): Promise<void> { using a = b(); return a?.g(); }', true],
  ['async function f() { using a = b(); return await g(a); }', false],
  ['async function f() { if (c) return g(); using a = b(); }', false],
  ['async function f() { { using a = b(); } return g(); }', false],
  ['async function f() { using a = b(); h(async () => { return g(); }); }', false],
  ['function f(): number { using a = b(); return g(a); }', false],
])('in `%s`, the rule finds a fault: %s', (source, isFault) => {
  expect(unawaitedReturns(source)).toEqual(isFault ? [1] : []);
});

it('every call that an asynchronous function returns from a `using` scope is awaited', () => {
  const root = resolve(import.meta.dirname, '../..');
  const found = globSync('{src,bootstrap}/**/*.ts', { cwd: root }).flatMap((file) => {
    const source = readFileSync(join(root, file), 'utf8');
    if (!/\busing \w+ [=o]/.test(source)) return [];
    return unawaitedReturns(source).map((line) => `${file}:${line}`);
  });
  expect(found).toEqual([]);
});
