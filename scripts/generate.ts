/** `npm run generate`: updates the files that are derived from the source. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { clientTypes } from './generate/client-types.ts';
import { DASHBOARD, dashboard } from './generate/dashboard.ts';
import * as routes from './generate/routes.ts';
import { root } from './root.ts';
import { choose, type Subcommands } from './subcommands.ts';

const GENERATORS: Subcommands<{ files(): Iterable<readonly [path: string, text: string]> }> = {
  noun: 'generator',
  usage: 'npm run generate [NAME...]\n\nUpdates the named generated files, or all of them.',
  choices: {
    'client-types': {
      summary: 'The types and declarations in src/client/routes',
      files: clientTypes,
    },
    metrics: {
      summary: DASHBOARD,
      files: () => [[DASHBOARD, `${JSON.stringify(dashboard(), undefined, 2)}\n`]],
    },
    routes: {
      summary: `The table of routes in ${routes.PAGE}`,
      files: () => [[routes.PAGE, routes.generatedPage()]],
    },
  },
};

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(GENERATORS.choices);
for (const generator of names.map((name) => choose(GENERATORS, name))) {
  for (const [file, text] of generator.files()) {
    const path = join(root, file);
    // Rewriting an unchanged source file would make bin/bzzz take the bundle for outdated.
    if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
    writeFileSync(path, text);
    console.log(`updated ${file}`);
  }
}
