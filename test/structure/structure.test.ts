/** Rules for the source tree: import direction, banned calls, dependencies and links. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
/** The top-level folders of `src`. Each may import only those before it. */
const LAYERS = [
  'base',
  'access',
  'formats',
  'threshold',
  'roster',
  'dht',
  'ucxl',
  'election',
  'mpc',
  'ca',
  'client',
  'system',
  'config',
  'storage',
  'audit',
  'auth',
  'net',
  'schemas',
  'backup',
  'node',
  'status',
  'api',
  'frontends',
  'daemon',
  'cli',
  'page',
];
const layerOf = (file: string): number => LAYERS.indexOf(file.split('/')[1] ?? '');

function sources(folder: string): string[] {
  const path = join(root, folder);
  if (!existsSync(path)) return [];
  return readdirSync(path, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.tsx?$/.test(name))
    .map((name) => join(folder, name));
}

/** Matches a log field named `message`, which the logger redacts. */
const MESSAGE_FIELD = /(?:^|,)\s*message\s*(?:[,:]|$)/;

/** Matches the target of an import that runs when its file is loaded. */
const STATIC_IMPORT = /^(?:import|export) (?!type )(?:[^;'=]*? from )?'([^']+)';/gm;

const read = (file: string): string => readFileSync(join(root, file), 'utf8');

/** Strips comments and string literals, so that words in them do not match. */
const codeOnly = (text: string): string =>
  text.replace(/\/\*[\s\S]*?\*\/|(?<![:'"`])\/\/.*$/gm, '').replace(/'(?:[^'\\\n]|\\.)*'/g, "''");

const all = [...sources('src'), ...sources('bootstrap')];

/** Shells may perform I/O and read the clock. All other files are pure. */
const isShell = (file: string): boolean =>
  (file.startsWith('src/') && layerOf(file) >= LAYERS.indexOf('system')) ||
  /^src\/client\/(node|browser|checks|certificates)\//.test(file) ||
  file === 'src/client/host-clock.ts' ||
  file.startsWith('bootstrap/') ||
  /-shell\.ts$/.test(file) ||
  file === 'src/mpc/keys/keyfile.ts';

describe('the source tree', () => {
  it('has sources to check', () => {
    expect(all.length).toBeGreaterThan(20);
  });

  it('imports only from the same or a lower layer', () => {
    const wrong: string[] = [];
    for (const file of sources('src')) {
      const layer = layerOf(file);
      expect(layer, `${file} stands outside the layers`).toBeGreaterThanOrEqual(0);
      for (const [, target] of read(file).matchAll(/(?:from|import\()\s*'(\.[^']+)'/g)) {
        const path = relative(root, resolve(root, dirname(file), target ?? ''));
        const other = layerOf(path);
        const inBootstrap = path.startsWith('bootstrap/') && layer >= LAYERS.indexOf('system');
        if (!inBootstrap && (other < 0 || other > layer)) wrong.push(`${file} -> ${path}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  it.each(['system', 'config', 'storage'])('keeps the client library out of %s', (layer) => {
    const files = sources(`src/${layer}`);
    expect(files).not.toEqual([]);
    expect(files.filter((file) => /'(?:\.\.\/)+client\//.test(read(file)))).toEqual([]);
  });

  it('keeps the threshold cryptography away from the roster, policy, network and disk', () => {
    // The order of the layers alone would allow `access`, and the files of `base` that do I/O.
    const reached = new Set(sources('src/threshold'));
    for (const file of reached) {
      if (!file.startsWith('src/')) continue;
      for (const [, target = ''] of read(file).matchAll(
        /\b(?:from |import |import\(\s*)'([^']+)'/g,
      )) {
        reached.add(target.startsWith('.') ? join(dirname(file), target) : target);
      }
    }
    const allowed =
      /^(?:src\/(?:threshold|base|formats)\/|@noble\/|multiformats\b|(?:node:(?:crypto|module|util)|libsodium-wrappers-sumo|tiny-secp256k1)$)/;
    expect(reached).toContain('src/base/errors.ts');
    expect([...reached].filter((name) => !allowed.test(name) || isShell(name))).toEqual([]);

    // These would get around the imports.
    const escapes = [...reached]
      .filter((name) => name.startsWith('src/'))
      .flatMap(
        (file) =>
          read(file).match(/\b(?:createRequire|getBuiltinModule|fetch|WebSocket)\(\S*/g) ?? [],
      );
    expect(escapes.sort()).toEqual([
      "createRequire(import.meta.url)('sodium-native')",
      "createRequire(import.meta.url)('tiny-secp256k1')",
    ]);

    const ports = sources('src/threshold').flatMap(
      (file) => read(file).match(/(?<=\{ )[^{}]*(?= \} from '[./]+base\/ports\.ts')/g) ?? [],
    );
    expect(new Set(ports)).toEqual(new Set(['Random']));
  });

  it('names a release only in the migrations, the legacy modules and previous-release.ts', () => {
    const mayName = /^src\/storage\/migrations\/|\/legacy(?:\/|\.ts$)|\/previous-release\.ts$/;
    const release =
      /\b(?:releases?|versions?|bzzz|since|before|until|runs?|(?:daemon|host|client|command|peer)s? of) 0\.[1-9]\d*\b|\b0\.[1-9]\d* (?:or (?:earlier|later)|hosts?|daemons?|clients?)\b/i;
    const naming = sources('src').filter((file) => release.test(read(file)));
    expect(naming).toContain('src/base/previous-release.ts');
    expect(naming.filter((file) => !mayName.test(file))).toEqual([]);
  });

  it('has no import cycles between folders', () => {
    const imports = new Map<string, Set<string>>();
    for (const file of sources('src')) {
      const folder = dirname(file);
      for (const [, target] of read(file).matchAll(/(?:from|import\()\s*'(\.[^']+)'/g)) {
        const other = dirname(relative(root, resolve(root, folder, target ?? '')));
        if (other === folder) continue;
        imports.set(folder, (imports.get(folder) ?? new Set()).add(other));
      }
    }
    const reaches = (from: string, seen = new Set<string>()): ReadonlySet<string> => {
      for (const next of imports.get(from) ?? []) {
        if (!seen.has(next)) reaches(next, seen.add(next));
      }
      return seen;
    };
    expect(imports.size).toBeGreaterThan(20);
    expect([...imports.keys()].filter((folder) => reaches(folder).has(folder))).toEqual([]);
  });

  it('keeps protocols out of the runtime and out of each other', () => {
    const protocolOf = (file: string) => /^src\/mpc\/protocols\/([^/]+)\//.exec(file)?.[1];
    const files = sources('src/mpc').filter((file) => !file.startsWith('src/mpc/service/'));
    const wrong = files.flatMap((file) =>
      [...read(file).matchAll(/(?:from|import\()\s*'(\.[^']+)'/g)]
        .map(([, target = '']) => relative(root, resolve(root, dirname(file), target)))
        .filter((path) => ![undefined, protocolOf(file)].includes(protocolOf(path)))
        .map((path) => `${file} -> ${path}`),
    );
    expect(new Set(files.flatMap((file) => protocolOf(file) ?? [])).size).toBeGreaterThan(2);
    expect(wrong).toEqual([]);
  });

  it.each([
    ['src/cli/run.ts', ['commander']],
    ['src/cli/commands/records.ts', ['commander']],
    ['src/cli/commands/signing/signing.ts', ['commander']],
    ['src/client/checks/signature.ts', ['multiformats', 'multiformats/bases/base32']],
    [
      'src/cli/commands/signing/verify-file.ts',
      ['@noble/curves/ed25519.js', 'commander', 'multiformats', 'multiformats/bases/base32'],
    ],
  ])('loads no unexpected library together with %s', (entry, expected) => {
    const loaded = new Set([entry]);
    for (const file of loaded) {
      if (!file.endsWith('.ts')) continue;
      for (const [, target = ''] of read(file).matchAll(STATIC_IMPORT)) {
        loaded.add(target.startsWith('.') ? join(dirname(file), target) : target);
      }
    }
    const libraries = [...loaded].filter((name) => !/^node:|\.ts$/.test(name));
    expect(libraries.sort()).toEqual(expected);
  });

  it('imports only direct dependencies, and uses all of them', () => {
    const manifest = JSON.parse(read('package.json'));
    // The bundle imports them for a library.
    const used = new Set<string>(manifest.unbundled);
    for (const file of all) {
      for (const [, type, name] of read(file).matchAll(
        /(?:import|export)( type)?[^'";]*?from\s*'([^'.][^']*)'/g,
      )) {
        if (name === undefined || name.startsWith('node:')) continue;
        const parts = name.split('/');
        const pkg = name.startsWith('@') ? parts.slice(0, 2).join('/') : (parts[0] ?? '');
        used.add(pkg);
        // The page is bundled with what it imports.
        const isBuilt = type || file.startsWith('src/page/');
        const known = {
          ...manifest.dependencies,
          ...manifest.peerDependencies,
          ...(isBuilt ? manifest.devDependencies : {}),
        };
        expect(Object.keys(known), `${file} imports ${name}`).toContain(pkg);
      }
      for (const [, name] of read(file).matchAll(/import\(\s*'([^'.][^']*)'\s*\)/g)) {
        const parts = (name ?? '').split('/');
        used.add(name?.startsWith('@') ? parts.slice(0, 2).join('/') : (parts[0] ?? ''));
      }
    }
    const direct = Object.keys(manifest.dependencies);
    expect(direct.filter((name) => !used.has(name))).toEqual([]);
  });

  it('gives a reason for every runtime dependency, and lists no others', () => {
    const section = read('src/DEPENDENCIES.md')
      .split('\n## ')
      .find((text) => text.startsWith('Runtime dependencies\n'));
    const rows = [...(section ?? '').matchAll(/^\| `([^`]+)` \| \S.* \|$/gm)];
    const direct = Object.keys(JSON.parse(read('package.json')).dependencies);
    expect(rows.map(([, name]) => name).sort()).toEqual(direct.sort());
  });

  it('does not log a reason in the redacted field `message` without an error code', () => {
    const hidden = all.flatMap((file) =>
      [...read(file).matchAll(/\.(?:error|warn|info|debug)\(\s*\{([^{}]*)\}/g)]
        .filter(([, fields = '']) => MESSAGE_FIELD.test(fields) && !/\bcode\b/.test(fields))
        .map(([call]) => `${file}: ${call}`),
    );
    expect(hidden).toEqual([]);
  });

  it('pins exact versions', () => {
    const manifest = JSON.parse(read('package.json'));
    for (const group of ['dependencies', 'devDependencies', 'optionalDependencies']) {
      for (const [name, version] of Object.entries(manifest[group])) {
        expect(version, name).toMatch(/^(?:npm:.+@)?\d+\.\d+\.\d+$/);
      }
    }
  });

  it('keeps clocks, randomness, the environment and files out of pure code', () => {
    const banned =
      /\bDate\.now\b|\bnew Date\(\)|\bMath\.random\b|\bset(?:Timeout|Interval|Immediate)\b|\bprocess\.|\bperformance\.now\b|node:(?:fs|net|http|child_process|os)/;
    const found = all
      .filter((file) => !isShell(file))
      .flatMap((file) => {
        const hit =
          banned.exec(codeOnly(read(file)).replace(/''/g, '')) ??
          banned.exec(
            read(file)
              .match(/from '[^']+'/g)
              ?.join('\n') ?? '',
          );
        return hit === null ? [] : [`${file}: ${hit[0]}`];
      });
    expect(found).toEqual([]);
  });

  it('has no marker of unfinished work, suppressed type error or focused test', () => {
    const found = [...all, ...sources('test')]
      .filter((file) => !file.includes('structure.test'))
      .flatMap((file) => {
        const text = read(file);
        const marks =
          /\b(?:TODO|FIXME|XXX|HACK)\b|@ts-(?:ignore|nocheck)|\b(?:it|test|describe)\.(?:only|todo)\b/;
        const hit = marks.exec(text);
        return hit === null ? [] : [`${file}: ${hit[0]}`];
      });
    expect(found).toEqual([]);
  });

  it('has no {@link} to a name that the file does not contain', () => {
    const gone = all.flatMap((file) => {
      const names = new Set(codeOnly(read(file)).match(/\w+/g));
      return [...read(file).matchAll(/\{@link (\w+)/g)]
        .filter(([, name = '']) => !names.has(name))
        .map(([link]) => `${file}: ${link}}`);
    });
    expect(gone).toEqual([]);
  });

  it('uses library versions with known attacks fixed, and no floodsub', () => {
    const version = (name: string): number[] =>
      JSON.parse(read(`node_modules/${name}/package.json`))
        .version.split('.')
        .map(Number);
    const atLeast = (have: number[], want: number[]): boolean => {
      for (const [i, n] of want.entries()) {
        if ((have[i] ?? 0) !== n) return (have[i] ?? 0) > n;
      }
      return true;
    };
    expect(atLeast(version('@libp2p/gossipsub'), [15, 0, 23])).toBe(true);
    expect(atLeast(version('@libp2p/crypto'), [5, 1, 22])).toBe(true);
    // Bundles libsodium 1.0.22, whose check of points refuses those of mixed order.
    expect(atLeast(version('libsodium-wrappers-sumo'), [0, 8, 4])).toBe(true);
    expect(atLeast(version('sodium-native'), [5, 2, 0])).toBe(true);
    expect(atLeast([15, 0, 22], [15, 0, 23])).toBe(false);
    const locked = Object.keys(JSON.parse(read('package-lock.json')).packages);
    expect(locked.filter((name) => /floodsub|@chainsafe\/libp2p-gossipsub/.test(name))).toEqual([]);
  });
});

it('the daemon imports nothing on demand, because an upgrade deletes its files while it runs', () => {
  const served = all.filter(
    (file) =>
      layerOf(file) >= LAYERS.indexOf('formats') &&
      layerOf(file) <= LAYERS.indexOf('frontends') &&
      // Only clients load these files.
      file !== 'src/auth/credentials/saved-login.ts' &&
      !file.startsWith('src/client/') &&
      !file.startsWith('src/frontends/age-plugin/'),
  );
  // The daemon loads the YAML parser at startup, and the age library with its recovery list.
  expect(served.filter((file) => /\bimport\(/.test(codeOnly(read(file))))).toEqual([
    'src/config/yaml-file.ts',
    'src/mpc/protection/seal.ts',
  ]);
});
