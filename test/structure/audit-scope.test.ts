/** Restricts which source files can read a `Secret`, and checks the documented audit scope. */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { describe, expect, it } from 'vitest';
import { isNode, type Node } from './syntax-tree.ts';

/** The files that may import `reveal`, and why each needs the bytes. */
const REVEALERS: Readonly<Record<string, string>> = {
  'src/cli/commands/key-import.ts': 'hands an imported private key to the local daemon',
  'src/cli/commands/recovery-unlock.ts': "hands a pass's one-time key to the local daemon",
  'src/cli/private-key/openssh.ts': 'decrypts an OpenSSH private key',
  'src/cli/private-key/read.ts': 'parses a decrypted age identity file',
  'src/cli/private-key/types.ts': 'checks a private key against its public key',
  'src/mpc/keys/key-package.ts': 'serializes a share that the operator exports',
  'src/mpc/keys/keystore.ts': 'encrypts a share for storage',
  'src/mpc/keys/supplied-share.ts': 'passes a share from a backup file to the local daemon',
  'src/mpc/protection/curve25519.ts': 'imports a recovery key or one-time key into OpenSSL',
  'src/mpc/protection/recovery-key.ts': 'encodes a recovery key as an age identity',
  'src/mpc/protection/seal.ts': 'encrypts a share to a recovery key',
  'src/mpc/protocols/dkg/machine/messages.ts': 'encodes a subshare for its receiver',
  'src/mpc/protocols/dkg/machine/round2.ts': 'publishes an invalid subshare as evidence',
  'src/mpc/protocols/repair/machine/messages.ts': 'encodes a delta or sigma for its receiver',
  'src/threshold/decrypt/partials.ts': 'multiplies a point by the share',
  'src/threshold/dkls/signer.ts': 'computes ECDSA nonces and fragments',
  'src/threshold/frost/derived.ts': 'adds a tweak to the share',
  'src/threshold/frost/rounds.ts': 'computes FROST nonces and signature shares',
  'src/threshold/sharing/dkg.ts': 'verifies and adds subshares, and computes a verifying share',
  'src/threshold/sharing/repairing.ts': 'splits a share into deltas, and adds deltas and sigmas',
  'src/threshold/sharing/resharing.ts': 'splits a share into subshares, and adds subshares',
  'src/threshold/sharing/share-proof.ts': 'proves knowledge of a share',
  'src/threshold/suites/private-scalar.ts': 'converts an imported private key to a scalar',
};

const root = resolve(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const glob = (pattern: string): string[] => globSync(pattern, { cwd: root });

function walk(parent: Node, visit: (node: Node, parent: Node) => void): void {
  for (const child of Object.values(parent).flat().filter(isNode)) {
    visit(child, parent);
    walk(child, visit);
  }
}

function namesModule({ type, value }: Node): boolean {
  const text = type === 'TemplateElement' ? (value as { cooked: unknown }).cooked : value;
  return typeof text === 'string' && /\/secret\.[jt]s\b/.test(text);
}

interface Usage {
  /** The values that the file imports from secret.ts. Types do not count. */
  readonly imports: readonly string[];
  /** The constructs that would hide a use of those values from this test. */
  readonly evasions: readonly string[];
}

function usageOf(source: string, lang: 'ts' | 'tsx' = 'ts'): Usage {
  const tree = parseAst(source, { lang }) as unknown as Node;
  const imports: string[] = [];
  const evasions: string[] = [];
  walk(tree, (node, parent) => {
    if (node.type === 'ImportExpression' && (node.source as Node).type !== 'Literal') {
      evasions.push('computed import');
    }
    if (!namesModule(node) || parent.importKind === 'type') return;
    if (parent.type !== 'ImportDeclaration') {
      evasions.push('not a static import');
      return;
    }
    for (const { imported, local, importKind } of parent.specifiers as readonly Node[]) {
      const name = String((local as Node).name);
      if (!isNode(imported) || imported.name !== name) evasions.push('namespace or alias');
      else if (importKind !== 'type') imports.push(name);
    }
  });
  if (imports.length === 0) return { imports, evasions };
  walk(tree, (node, parent) => {
    if (node.type !== 'Identifier' || !imports.includes(String(node.name))) return;
    const isHarmless = ['ImportSpecifier', 'TSTypeReference'].includes(parent.type);
    if (!isHarmless && parent.callee !== node) evasions.push('used as a value');
  });
  return { imports, evasions };
}

const usages = glob('{src,bootstrap}/**/*.{ts,tsx,mts,cts,js,mjs,cjs}').map((file) => ({
  file,
  ...usageOf(read(file), file.endsWith('x') ? 'tsx' : 'ts'),
}));

describe('reveal', () => {
  it('is imported by exactly the listed files', () => {
    const found = usages.filter(({ imports }) => imports.includes('reveal'));
    expect(found.map(({ file }) => file).sort()).toEqual(Object.keys(REVEALERS).sort());
  });

  it('is only imported by name and called', () => {
    expect(usages.filter(({ evasions }) => evasions.length > 0)).toEqual([]);
  });

  it('is the only export besides the class', async () => {
    const exported = Object.keys(await import('../../src/threshold/secret.ts'));
    expect(exported.sort()).toEqual(['Secret', 'reveal']);
  });

  it.each([
    ["export { reveal } from './secret.ts';", 'not a static import'],
    ["export * from './secret.ts';", 'not a static import'],
    ["await import('../threshold/secret.ts');", 'not a static import'],
    ['createRequire(import.meta.url)(`./secret.ts`);', 'not a static import'],
    ["await import('./sec' + 'ret.ts');", 'computed import'],
    ["import * as all from './secret.ts';", 'namespace or alias'],
    ["import { reveal as open } from './secret.ts';", 'namespace or alias'],
    ["import { reveal } from './secret.ts'; export { reveal };", 'used as a value'],
    ["import { reveal } from './secret.ts'; export const open = reveal;", 'used as a value'],
  ])('cannot be reached by %s', (source, evasion) => {
    expect(usageOf(source).evasions).toContain(evasion);
  });
});

it('lets only the owner of the nonces call the FROST rounds (N2)', () => {
  const importsRounds = (file: string) =>
    [...read(file).matchAll(/'(\.[^']*\/rounds\.ts)'/g)].some(
      ([, target = '']) => join(file, '..', target) === 'src/threshold/frost/rounds.ts',
    );
  expect(usages.map(({ file }) => file).filter(importsRounds)).toEqual([
    'src/threshold/frost/signing.ts',
  ]);
});

describe('src/threshold/audit-scope.txt', () => {
  const patterns = read('src/threshold/audit-scope.txt').match(/^[^#\n].*/gm) ?? [];
  const scope = patterns.flatMap(glob);

  it('lists only files that exist, each once', () => {
    expect(patterns.filter((pattern) => glob(pattern).length === 0)).toEqual([]);
    expect(scope).toEqual([...new Set(scope)]);
  });

  it('includes every file that creates or reveals a secret', () => {
    const users = usages.filter(({ imports }) => imports.length > 0).map(({ file }) => file);
    expect(['src/threshold/secret.ts', ...users].filter((file) => !scope.includes(file))).toEqual(
      [],
    );
  });

  it('has the size that the page for auditors states, within 5%', () => {
    const lines = scope.reduce((sum, file) => sum + read(file).split('\n').length - 1, 0);
    const page = read('src/threshold/AUDITING.md');
    const stated = /about\s([\d,]+)\slines/.exec(page)?.[1]?.replace(',', '');
    expect(Math.abs(Number(stated) / lines - 1), `it has ${lines} lines`).toBeLessThan(0.05);
  });
});

it('the README of src/threshold names every source file, and only files that exist', () => {
  const named = new Set(
    read('src/threshold/README.md').match(/(?<=`)(?!test\/)[\w/.-]+\.ts(?=`)/g),
  );
  const filesOf = (folder: string) => globSync('**/*.ts', { cwd: join(root, folder) });
  const tests = filesOf('test/threshold');
  expect([...named].filter((name) => !tests.includes(name)).sort()).toEqual(
    filesOf('src/threshold').sort(),
  );
});
