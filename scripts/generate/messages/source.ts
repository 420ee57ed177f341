/** Extracts message strings from the syntax tree of the source. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { root } from '../../root.ts';

export interface Node {
  readonly type: string;
  readonly [key: string]: unknown;
}

/** Maps parameter names to their arguments in one call. */
export type Bindings = ReadonlyMap<string, Bound>;
interface Bound {
  readonly node: Node | undefined;
  readonly given: Bindings;
}

export interface Source {
  readonly file: string;
  readonly tree: Node;
  /** Top-level string constants. */
  readonly constants: Bindings;
}

const isNode = (value: unknown): value is Node =>
  typeof value === 'object' && value !== null && 'type' in value;

export const nodeAt = (node: Node | undefined, key: string): Node | undefined => {
  const value = node?.[key];
  return isNode(value) ? value : undefined;
};

export const nodesAt = (node: Node | undefined, key: string): readonly Node[] => {
  const value = node?.[key];
  return Array.isArray(value) ? value.filter(isNode) : [];
};

export const nameOf = (node: Node | undefined): string => String(node?.name ?? '');

export function childrenOf(node: Node): readonly Node[] {
  const found: Node[] = [];
  for (const key in node) {
    const value = node[key];
    if (isNode(value)) found.push(value);
    else if (Array.isArray(value)) for (const one of value) if (isNode(one)) found.push(one);
  }
  return found;
}

const parse = (path: string): Node =>
  parseAst(readFileSync(join(root, path), 'utf8'), { lang: 'ts' }) as unknown as Node;

const NOTHING: Bindings = new Map();

function constantsOf(tree: Node): Bindings {
  const found = new Map<string, Bound>();
  for (const statement of nodesAt(tree, 'body')) {
    const declared = statement.type.startsWith('Export')
      ? nodeAt(statement, 'declaration')
      : statement;
    if (declared?.type !== 'VariableDeclaration') continue;
    for (const one of nodesAt(declared, 'declarations')) {
      const value = nodeAt(one, 'init');
      if (/Literal$|^Binary/.test(value?.type ?? '')) {
        found.set(nameOf(nodeAt(one, 'id')), { node: value, given: NOTHING });
      }
    }
  }
  return found;
}

/**
 * Returns all source files in a stable order. Each can see the constants of all the others, except
 * those whose name is defined in several files.
 */
export function sources(): readonly Source[] {
  const files = ['src', 'bootstrap'].flatMap((folder) =>
    globSync(`${folder}/**/*.ts`, { cwd: root }),
  );
  const trees = files.sort().map((file) => ({ file, tree: parse(file) }));
  const own = trees.map(({ tree }) => constantsOf(tree));
  const all = own
    .flatMap((one) => [...one])
    .filter(([name]) => own.filter((one) => one.has(name)).length === 1);
  return trees.map(({ file, tree }, i) => ({
    file,
    tree,
    constants: new Map([...all, ...(own[i] ?? [])]),
  }));
}

const MAX_VARIANTS = 8;
const BLANK = '…';

/**
 * Returns the strings that an expression can evaluate to, with `…` for parts known only at run
 * time.
 */
export function textsOf(node: Node | undefined, given: Bindings): readonly string[] {
  switch (node?.type) {
    case 'Literal':
      return [String(node.value)];
    case 'TemplateLiteral':
      return templateTexts(node, given);
    case 'BinaryExpression':
      if (!isText(node)) return [BLANK];
      return join2(textsOf(nodeAt(node, 'left'), given), textsOf(nodeAt(node, 'right'), given));
    case 'ConditionalExpression':
      return ['consequent', 'alternate'].flatMap((key) => textsOf(nodeAt(node, key), given));
    case 'LogicalExpression':
      return textsOf(nodeAt(node, 'right'), given);
    case 'Identifier': {
      const bound = given.get(nameOf(node));
      return bound === undefined ? [BLANK] : textsOf(bound.node, bound.given);
    }
    default:
      return [BLANK];
  }
}

/** Whether a `+` expression concatenates strings rather than adding numbers. */
const isText = (node: Node): boolean =>
  ['left', 'right'].some((key) => {
    const side = nodeAt(node, key);
    const isWord = side?.type === 'Literal' && typeof side.value === 'string';
    return isWord || side?.type === 'TemplateLiteral' || (side !== undefined && isText(side));
  });

const join2 = (left: readonly string[], right: readonly string[]): readonly string[] =>
  left.flatMap((a) => right.map((b) => a + b)).slice(0, MAX_VARIANTS);

function templateTexts(node: Node, given: Bindings): readonly string[] {
  const inner = nodesAt(node, 'expressions').map((one) => textsOf(one, given));
  return nodesAt(node, 'quasis')
    .map(({ value }) => (value as { cooked: string }).cooked)
    .reduce<readonly string[]>(
      (texts, fixed, i) => {
        return join2(join2(texts, inner[i - 1] ?? ['']), [fixed]);
      },
      [''],
    );
}
