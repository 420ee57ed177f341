/**
 * Writes the OpenAPI document for the packages: `node scripts/package/openapi.ts FILE`.
 * @module
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { ROUTES } from '../../src/api/routes.ts';
import { openApiDocument } from '../../src/frontends/http/openapi.ts';
import { programVersion } from '../../src/system/version.ts';

const [, , file = 'dist/openapi.json'] = process.argv;
mkdirSync(dirname(file), { recursive: true });
writeFileSync(file, `${JSON.stringify(openApiDocument(ROUTES, programVersion()))}\n`);
