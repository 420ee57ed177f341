/** The manifests: valid by the schemas of Kubernetes, and fitting each other and the program. */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';

import { loadConfig } from '../../src/config/load.ts';

const load = createRequire(import.meta.url);
const FOLDER = join(import.meta.dirname, '../../deploy/kubernetes');

interface Container {
  readonly image?: string;
  readonly imagePullPolicy?: string;
}

interface PodSpec {
  readonly initContainers?: readonly Container[];
  readonly containers: readonly (Container & {
    readonly envFrom: readonly { readonly configMapRef: { readonly name: string } }[];
  })[];
  readonly volumes: readonly {
    readonly secret?: { readonly secretName: string; readonly items: readonly { key: string }[] };
  }[];
}

interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly stringData?: Readonly<Record<string, string>>;
  readonly spec?: {
    readonly selector?: { readonly matchLabels?: object };
    readonly podSelector?: { readonly matchLabels: object };
    readonly template?: { readonly metadata: { readonly labels: object }; readonly spec: PodSpec };
  };
}

const read = (name: string): string => readFileSync(join(FOLDER, name), 'utf8');
const manifestsIn = (name: string): readonly Manifest[] =>
  parseAllDocuments(read(name), { merge: true }).map((document) => document.toJS());
const { resources } = parse(read('kustomization.yaml')) as { resources: readonly string[] };
const all = [...resources, 'invitations.example.yaml'].flatMap(manifestsIn);

/**
 * Records what is read of a value. The schemas allow unknown fields, which are mistyped ones: the
 * validator never looks at them.
 */
function watched<T>(value: T, path: string, unread: Set<string>): T {
  if (typeof value !== 'object' || value === null) return value;
  const inner = new Map<PropertyKey, unknown>();
  for (const [key, child] of Object.entries(value)) {
    const at = `${path}/${key}`;
    inner.set(key, watched(child, at, unread));
    if (!Array.isArray(value)) unread.add(at);
  }
  return new Proxy(value, {
    get(target, key) {
      unread.delete(`${path}/${String(key)}`);
      return inner.has(key) ? inner.get(key) : Reflect.get(target, key);
    },
  });
}

/** What is wrong with a manifest. */
async function faults(manifest: Manifest): Promise<readonly string[]> {
  const { apiVersion, kind } = manifest;
  // Resolved by Node: the test runner finds no computed path in the exports of a package.
  const { [kind]: Model } = load(`kubernetes-models/${apiVersion}/${kind}`);
  const unread = new Set<string>();
  try {
    Model.prototype.validate.call(watched(manifest, '', unread));
  } catch (thrown) {
    return [String(thrown)];
  }
  return [...unread].map((path) => `unknown field ${path}`);
}

const named = (kind: string, name: string): Manifest => {
  const found = all.find((one) => one.kind === kind && one.metadata.name === name);
  if (found === undefined) throw new Error(`no ${kind} ${name}`);
  return found;
};

describe('the manifests for Kubernetes', () => {
  it('name every file, and nothing that would ask the API of Kubernetes', () => {
    const files = readdirSync(FOLDER).filter((name) => name !== 'kustomization.yaml');
    const others = ['invitations.example.yaml', 'passphrase'];
    expect(files.sort()).toEqual([...resources, ...others].sort());
    expect(all.map(({ kind }) => kind).sort()).toEqual([
      ...['ConfigMap', 'Deployment', 'Namespace', 'NetworkPolicy', 'PodDisruptionBudget'],
      ...['Secret', 'Service', 'StatefulSet'],
    ]);
  });

  it.each(all.map((manifest) => [manifest.kind, manifest] as const))(
    '%s holds against its schema',
    async (_, manifest) => {
      expect(await faults(manifest)).toEqual([]);
    },
  );

  it('would not hold with a wrong value, or a mistyped field', async () => {
    const party = named('StatefulSet', 'party');
    const wrong = { ...party, spec: { ...party.spec, replicas: 'three' } };
    expect((await faults(wrong)).join()).toContain('spec/replicas');
    const mistyped = { ...party, spec: { ...party.spec, replica: 3 } };
    expect(await faults(mistyped)).toEqual(['unknown field /spec/replica']);
  });

  it('start from a local image, although the tag latest means a pull by default', () => {
    const policies = [...all, ...manifestsIn('passphrase/parties.yaml')]
      .flatMap(({ spec }) => spec?.template?.spec ?? [])
      .flatMap(({ initContainers = [], containers }) => [...initContainers, ...containers])
      .filter(({ image }) => image !== undefined)
      .map(({ imagePullPolicy }) => imagePullPolicy);
    expect(policies).toEqual(['IfNotPresent', 'IfNotPresent', 'IfNotPresent']);
  });

  it('select pods that there are', () => {
    const pods = [named('StatefulSet', 'party'), named('Deployment', 'delegate')];
    const labels = pods.map(({ spec }) => spec?.template?.metadata.labels);
    const choosing = all.filter(({ spec }) => spec?.selector ?? spec?.podSelector);
    expect(choosing).toHaveLength(5);
    for (const { kind, spec } of choosing) {
      const chosen =
        spec?.podSelector?.matchLabels ?? spec?.selector?.matchLabels ?? spec?.selector;
      expect(labels, kind).toContainEqual(expect.objectContaining(chosen ?? {}));
    }
  });

  it('give pods settings that the daemon takes, and invitations of the example', async () => {
    const secret = named('Secret', 'invitations');
    for (const { spec } of [named('StatefulSet', 'party'), named('Deployment', 'delegate')]) {
      const pod = spec?.template?.spec;
      const map = pod?.containers[0]?.envFrom[0]?.configMapRef.name ?? '';
      const env = { HOME: '/nowhere', ...named('ConfigMap', map).data };
      expect((await loadConfig({ env })).config.cluster).toBe('lab');
      const source = pod?.volumes.find((volume) => volume.secret !== undefined)?.secret;
      expect(source?.secretName).toBe(secret.metadata.name);
      expect(Object.keys(secret.stringData ?? {})).toContain(source?.items[0]?.key);
    }
  });
});
