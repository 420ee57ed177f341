/**
 * Lists the public names of the current code: routes and their fields, commands and their options,
 * settings, metrics and the exports of the client library.
 * @module
 */
import { tmpdir } from 'node:os';
import type { Command } from 'commander';
import { buildProgram } from '../../src/cli/run.ts';
import { pathOf } from '../../src/cli/terminal/examples.ts';
import * as client from '../../src/daemon/connector.ts';
import { allMetrics } from '../../src/status/metric-catalog.ts';
import { Harness } from '../../test/api/harness.ts';
import { inProcess } from '../../test/cli/harness.ts';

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
const optionsOf = ({ options, parent }: Command): readonly string[] => [
  ...options.flatMap(({ long, short }) => long ?? short ?? []),
  ...(parent === null ? [] : optionsOf(parent)),
];

/** Commands and their options, also those that `--help` leaves out. */
function commandNames(command: Command = program): string[] {
  const name = `command ${pathOf(command)}`;
  const options = optionsOf(command).map((option) => `${name} ${option}`);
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

/** Returns the lines of the contract, sorted. */
export async function publicNames(): Promise<readonly string[]> {
  const control = await Harness.start();
  const { json } = await control.call('GET', '/openapi.json').finally(() => control.stop());
  const routes = routeNames(json as unknown as OpenApi);
  const names = new Set([
    ...routes,
    ...commandNames(),
    ...(await settingNames()),
    ...allMetrics().map(({ name }) => `metric ${name}`),
    ...Object.keys(client).map((name) => `client export ${name}`),
  ]);
  return [...names].sort();
}
