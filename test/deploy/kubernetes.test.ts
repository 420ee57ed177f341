/**
 * Checks the Kubernetes manifests against their schemas, against each other and against the
 * daemon's settings.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';

import { loadConfig } from '../../src/config/load.ts';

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
 * Wraps a value to track which fields are read. The schemas allow unknown fields, so a field that
 * the validator never reads is probably a typo.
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

/** Returns a manifest's validation errors. */
async function validationErrors(manifest: Manifest): Promise<readonly string[]> {
  const { apiVersion, kind } = manifest;
  // Use Node's resolver, because vitest cannot resolve a computed path in a package's exports.
  const { [kind]: Model } = await import(
    import.meta.resolve(`kubernetes-models/${apiVersion}/${kind}`)
  );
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

describe('the Kubernetes manifests', () => {
  it('are all listed in the kustomization and need no access to the Kubernetes API', () => {
    const files = readdirSync(FOLDER).filter((name) => name !== 'kustomization.yaml');
    const others = ['invitations.example.yaml', 'passphrase'];
    expect(files.sort()).toEqual([...resources, ...others].sort());
    expect(all.map(({ kind }) => kind).sort()).toEqual([
      ...['ConfigMap', 'Deployment', 'Namespace', 'NetworkPolicy', 'PodDisruptionBudget'],
      ...['Secret', 'Service', 'StatefulSet'],
    ]);
  });

  it.each(all.map((manifest) => [manifest.kind, manifest] as const))(
    '%s is valid against its schema',
    async (_, manifest) => {
      expect(await validationErrors(manifest)).toEqual([]);
    },
  );

  it('fail validation with a wrong value or a mistyped field', async () => {
    const party = named('StatefulSet', 'party');
    const wrong = { ...party, spec: { ...party.spec, replicas: 'three' } };
    expect((await validationErrors(wrong)).join()).toContain('spec/replicas');
    const mistyped = { ...party, spec: { ...party.spec, replica: 3 } };
    expect(await validationErrors(mistyped)).toEqual(['unknown field /spec/replica']);
  });

  it('start from a local image, although the tag latest means a pull by default', () => {
    const policies = [...all, ...manifestsIn('passphrase/parties.yaml')]
      .flatMap(({ spec }) => spec?.template?.spec ?? [])
      .flatMap(({ initContainers = [], containers }) => [...initContainers, ...containers])
      .filter(({ image }) => image !== undefined)
      .map(({ imagePullPolicy }) => imagePullPolicy);
    expect(policies).toEqual(['IfNotPresent', 'IfNotPresent', 'IfNotPresent']);
  });

  it('have selectors that match existing pods', () => {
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

  it('give pods valid settings and only invitations from the example secret', async () => {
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
