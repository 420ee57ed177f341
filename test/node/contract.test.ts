/** Every public name of a release still exists (test/compat/contract-*.txt). */
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { beforeAll, describe, expect, it } from 'vitest';
import { allMetrics } from '../../scripts/generate/metrics/page.ts';
import { buildProgram } from '../../src/cli/run.ts';
import { pathOf } from '../../src/cli/terminal/examples.ts';
import * as client from '../../src/daemon/connector.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from '../cli/harness.ts';

/** The line counts guard against making the test pass by deleting a name from a contract. */
const CONTRACTS = [
  { release: 'd395cbd', lines: 2_036 },
  { release: '7c34aee0', lines: 4_285 },
  { release: '1c1a3c75', lines: 5_654 },
];

const contractOf = (release: string): readonly string[] =>
  readFileSync(resolve(import.meta.dirname, `../compat/contract-${release}.txt`), 'utf8')
    .split('\n')
    .filter((line) => line !== '');

/** Names that were removed on purpose, with the reason. Each is in the changelog. */
const GONE: ReadonlyMap<string, string> = new Map();

interface Schema {
  readonly $ref?: string;
  readonly properties?: Record<string, Schema>;
  readonly items?: Schema;
  readonly prefixItems?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
}

interface Operation {
  readonly parameters?: readonly { readonly name: string }[];
  readonly requestBody?: { readonly content: Record<string, { readonly schema?: Schema }> };
  readonly responses: Record<
    string,
    { readonly content?: Record<string, { readonly schema?: Schema }> }
  >;
}

interface OpenApi {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: { readonly schemas: Record<string, Schema> };
}

/** All fields of a document, at every depth. */
function fieldsOf(schema: Schema, path: string, known: OpenApi['components']['schemas']): string[] {
  if (schema.$ref !== undefined) {
    const target = known[schema.$ref.split('/').at(-1) ?? ''];
    return target === undefined ? [] : fieldsOf(target, path, known);
  }
  const same = [...(schema.anyOf ?? []), ...(schema.oneOf ?? []), ...(schema.allOf ?? [])];
  return [
    ...same.flatMap((one) => fieldsOf(one, path, known)),
    ...(schema.items === undefined ? [] : fieldsOf(schema.items, `${path}[]`, known)),
    ...Object.entries(schema.properties ?? {}).flatMap(([name, below]) => [
      `${path}.${name}`,
      ...fieldsOf(below, `${path}.${name}`, known),
    ]),
  ];
}

function routeNames({ paths, components }: OpenApi): string[] {
  const names: string[] = [];
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(operations)) {
      const route = `${method.toUpperCase()} ${path}`;
      const fields = (part: string, content: Record<string, { schema?: Schema }> = {}) =>
        Object.values(content).flatMap(({ schema = {} }) =>
          fieldsOf(schema, part, components.schemas),
        );
      names.push(route);
      for (const { name } of operation.parameters ?? []) names.push(`${route} parameter ${name}`);
      const documents = [
        ...fields('request', operation.requestBody?.content),
        ...Object.entries(operation.responses).flatMap(([code, r]) => fields(code, r.content)),
      ];
      names.push(...documents.map((field) => `${route} ${field}`));
    }
  }
  return names;
}

const program = await buildProgram(() => async () => undefined, {
  out: process.stdout,
  err: process.stderr,
  stdin: process.stdin,
  env: {},
});

/** A command takes the options of those above it too. */
const optionsOf = ({ options, parent }: Command): readonly (string | undefined)[] => [
  ...options.map(({ long }) => long),
  ...(parent === null ? [] : optionsOf(parent)),
];

/** Commands and their options, also those that `--help` leaves out. */
function commandNames(command: Command = program): string[] {
  const name = `command ${pathOf(command)}`;
  const options = optionsOf(command).map((long) => `${name} ${long}`);
  const below = command.createHelp().visibleCommands(command);
  return [
    ...[name.trim(), `${name} --help`, ...options],
    ...below.filter((child) => child.name() !== 'help').flatMap((child) => commandNames(child)),
  ];
}

async function settingNames(): Promise<string[]> {
  const { stdout } = await inProcess(['config', 'show', '--json'], { home: tmpdir() });
  return (JSON.parse(stdout) as { key: string }[]).map(({ key }) => `setting ${key}`);
}

let now: ReadonlySet<string>;

beforeAll(async () => {
  const control = await Harness.start();
  const { json } = await control.call('GET', '/openapi.json').finally(() => control.stop());
  const routes = routeNames(json as unknown as OpenApi);
  now = new Set([
    ...routes,
    ...commandNames(),
    ...(await settingNames()),
    ...allMetrics().map(({ name }) => `metric ${name}`),
    ...Object.keys(client).map((name) => `client export ${name}`),
  ]);
});

describe('the contract with scripts', () => {
  it.each(CONTRACTS)('keeps every public name of release $release', ({ release, lines }) => {
    const contract = contractOf(release);
    expect(contract).toHaveLength(lines);
    expect(contract.filter((name) => !now.has(name) && !GONE.has(name))).toEqual([]);
  });

  it('excuses only names that a release had and that are gone', () => {
    const contract = CONTRACTS.flatMap(({ release }) => contractOf(release));
    const excused = [...GONE.keys()];
    expect(excused.filter((name) => now.has(name) || !contract.includes(name))).toEqual([]);
  });
});
