/**
 * Statically collects every error that the source throws and every message that it logs at `warn`
 * or above.
 */
import type { Bindings, Node, Source } from './source.ts';
import { childrenOf, nameOf, nodeAt, nodesAt, textsOf } from './source.ts';

export interface Thrown {
  readonly file: string;
  readonly code: string;
  readonly message: string;
  readonly why: string;
  /** Empty if the error uses the catalogue's hint. */
  readonly hint: string;
}

export interface Logged {
  readonly file: string;
  readonly level: 'warn' | 'error';
  readonly text: string;
  readonly hint: string;
  readonly fields: readonly string[];
}

interface Maker {
  readonly name: string;
  readonly params: readonly Node[];
}

/** An expression that creates an error or logs a message. */
interface CallSite {
  readonly source: Source;
  readonly maker: Maker | undefined;
  readonly node: Node;
}

const FUNCTION = /^(?:Arrow)?Function/;

/** Returns every call and `new` expression in a source file. */
function callSitesIn(source: Source): readonly CallSite[] {
  const found: CallSite[] = [];
  const visit = (at: Node, around: Maker | undefined, called: string): void => {
    const within = FUNCTION.test(at.type)
      ? { name: nameOf(nodeAt(at, 'id')) || called, params: nodesAt(at, 'params') }
      : around;
    if (/^(?:Call|New)Expression$/.test(at.type)) found.push({ source, maker: within, node: at });
    const inner = NAMING[at.type];
    const next = inner === undefined ? '' : nameOf(nodeAt(at, inner));
    for (const child of childrenOf(at)) visit(child, within, next);
  };
  visit(source.tree, undefined, '');
  return found;
}

/** The node types that give a function its name, and the property that holds the name. */
const NAMING: Readonly<Record<string, string>> = {
  VariableDeclarator: 'id',
  MethodDefinition: 'key',
  Property: 'key',
  PropertyDefinition: 'key',
};

const isCall = ({ type }: Node): boolean => type === 'CallExpression';
const calleeName = (node: Node): string => {
  const callee = nodeAt(node, 'callee');
  return callee?.type === 'MemberExpression' ? nameOf(nodeAt(callee, 'property')) : nameOf(callee);
};

/** Returns a parameter's name, without its default value. */
const paramName = (param: Node): string => nameOf(nodeAt(param, 'left') ?? param);

/** Whether a text has so few letters that it is meaningless without the caller's arguments. */
export const isOpen = (text: string): boolean => text.replaceAll(/[^\p{L}]/gu, '').length < 4;

/**
 * Yields the argument bindings of the enclosing function, one map per call. Yields one empty map if
 * the function has no caller in the same file.
 */
function* bindingsOf(site: CallSite, calls: readonly CallSite[], depth = 0): Generator<Bindings> {
  const { maker, source } = site;
  const found = depth < 3 ? callsOf(maker, source, calls) : [];
  if (maker === undefined || found.length === 0) {
    yield source.constants;
    return;
  }
  for (const call of found) {
    for (const given of bindingsOf(call, calls, depth + 1)) {
      const args = nodesAt(call.node, 'arguments');
      const bound = maker.params.map((param, i) => {
        const node = args[i] ?? nodeAt(param, 'right');
        return [paramName(param), { node, given }] as const;
      });
      yield new Map([...given, ...bound]);
    }
  }
}

const callsOf = (
  maker: Maker | undefined,
  source: Source,
  calls: readonly CallSite[],
): readonly CallSite[] =>
  maker === undefined || maker.name === ''
    ? []
    : calls.filter((one) => one.source === source && calleeName(one.node) === maker.name);

/** Returns a property's value, including one that is conditionally spread into the object. */
function propertyOf(
  node: Node | undefined,
  key: string,
  given: Bindings,
): { readonly node: Node | undefined; readonly given: Bindings } | undefined {
  if (node?.type === 'Identifier') {
    const bound = given.get(nameOf(node));
    return bound?.node === node ? undefined : propertyOf(bound?.node, key, bound?.given ?? given);
  }
  if (node?.type === 'ObjectExpression') {
    for (const one of nodesAt(node, 'properties')) {
      if (one.type === 'SpreadElement') {
        const inner = propertyOf(nodeAt(one, 'argument'), key, given);
        if (inner !== undefined) return inner;
      } else if (nameOf(nodeAt(one, 'key')) === key) {
        return { node: nodeAt(one, 'value'), given };
      }
    }
    return undefined;
  }
  if (node === undefined) return undefined;
  const branches = ['consequent', 'alternate', 'right', 'expression'];
  return branches.map((one) => propertyOf(nodeAt(node, one), key, given)).find((one) => one);
}

const optionText = (node: Node | undefined, key: string, given: Bindings): string => {
  const found = propertyOf(node, key, given);
  return found === undefined ? '' : textsOf(found.node, found.given).join(' / ');
};

function thrownAt(site: CallSite, calls: readonly CallSite[]): readonly Thrown[] {
  const [code, message, options] = nodesAt(site.node, 'arguments');
  const plain = site.source.constants;
  const variants = (given: Bindings): readonly Thrown[] =>
    textsOf(code, given).flatMap((one) =>
      textsOf(message, given).map((text) => ({
        file: site.source.file,
        code: one,
        message: text,
        why: optionText(options, 'why', given),
        hint: optionText(options, 'hint', given),
      })),
    );
  const here = variants(plain);
  const isWhole = here.every((one) => !isOpen(one.message) && /^[A-Z_]+$/.test(one.code));
  return isWhole ? here : [...bindingsOf(site, calls)].flatMap(variants);
}

function loggedAt(site: CallSite): readonly Logged[] {
  const callee = nodeAt(site.node, 'callee');
  const level = nameOf(nodeAt(callee, 'property'));
  const logger = nodeAt(callee, 'object');
  const [fields, text] = nodesAt(site.node, 'arguments');
  const isLog =
    /^(?:warn|error)$/.test(level) &&
    /^#?log(?:ger)?$/i.test(nameOf(nodeAt(logger, 'property') ?? logger) || calleeNameOf(logger));
  if (!isLog || text === undefined) return [];
  const given = site.source.constants;
  return textsOf(text, given).map((one) => ({
    file: site.source.file,
    level: level as Logged['level'],
    text: one,
    hint: optionText(fields, 'hint', given),
    fields: nodesAt(fields, 'properties').map((p) => nameOf(nodeAt(p, 'key'))),
  }));
}

/** A call such as `logOf('election')` also counts as a logger. */
const calleeNameOf = (node: Node | undefined): string =>
  node?.type === 'CallExpression' ? calleeName(node).replace(/Of$/, '') : '';

export function collect(all: readonly Source[]): {
  readonly thrown: readonly Thrown[];
  readonly logged: readonly Logged[];
} {
  const sites = all.flatMap(callSitesIn);
  const calls = sites.filter(({ node }) => isCall(node));
  const errors = sites.filter(
    ({ node }) => node.type === 'NewExpression' && nameOf(nodeAt(node, 'callee')) === 'BzzzError',
  );
  return {
    thrown: errors.flatMap((site) => thrownAt(site, calls)),
    logged: calls.flatMap(loggedAt),
  };
}
