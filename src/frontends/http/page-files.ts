/**
 * Serves the static files of the web UI. They contain no secrets, so loading them needs no token.
 * The page needs a token only for its API calls.
 * @module
 */

import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { BzzzError } from '../../base/errors.ts';
import { isOutOfDescriptors } from '../../base/system-reason.ts';

interface PageFile {
  readonly name: string;
  readonly type: string;
}

export const PAGE_PATHS = ['/', '/page.js', '/style.css'] as const;
type PagePath = (typeof PAGE_PATHS)[number];

/** Keyed by request path. */
const FILES: ReadonlyMap<string, PageFile> = new Map<PagePath, PageFile>([
  ['/', { name: 'index.html', type: 'text/html; charset=utf-8' }],
  ['/page.js', { name: 'page.js', type: 'text/javascript; charset=utf-8' }],
  ['/style.css', { name: 'style.css', type: 'text/css; charset=utf-8' }],
]);

/** The Content Security Policy: same-origin resources only, and no framing by other pages. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

export interface PageResponse {
  readonly bytes: Uint8Array;
  readonly headers: Readonly<Record<string, string>>;
}

/** The built page's location relative to the bundle in `dist`, and relative to the sources. */
const folders: readonly URL[] = [
  new URL('page/', import.meta.url),
  new URL('../../../dist/page/', import.meta.url),
];

const compress = promisify(gzip);

interface Content {
  readonly plain: Uint8Array;
  readonly compressed: Uint8Array;
}

/**
 * Caches each file, so that unauthenticated clients cannot make the daemon read and compress it
 * repeatedly.
 */
const contents = new Map<string, Promise<Content>>();

/**
 * @param acceptEncoding the request's `Accept-Encoding` header.
 * @throws NOT_FOUND for an unknown path, or if the page's files are missing.
 */
export async function pageFile(path: string, acceptEncoding = ''): Promise<PageResponse> {
  const file = FILES.get(path);
  if (file === undefined) throw new BzzzError('NOT_FOUND', `web UI file ${path} not found`);
  const headers = {
    'content-type': file.type,
    'content-security-policy': POLICY,
    'cache-control': 'no-cache',
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'no-referrer',
    vary: 'accept-encoding',
  };
  const content = await contentOf(file.name);
  if (!/\bgzip\b/.test(acceptEncoding)) return { bytes: content.plain, headers };
  return { bytes: content.compressed, headers: { ...headers, 'content-encoding': 'gzip' } };
}

function contentOf(name: string): Promise<Content> {
  const known = contents.get(name);
  if (known !== undefined) return known;
  const reading = read(name);
  contents.set(name, reading);
  reading.catch(() => contents.delete(name));
  return reading;
}

async function read(name: string): Promise<Content> {
  for (const folder of folders) {
    const plain = await readFile(new URL(name, folder)).catch((cause: unknown) => {
      if (!isOutOfDescriptors(cause)) return undefined;
      throw new BzzzError('BUSY', 'cannot read the web UI: too many open files');
    });
    if (plain !== undefined) return { plain, compressed: await compress(plain) };
  }
  throw new BzzzError('NOT_FOUND', 'the web UI is missing from the bzzz installation', {
    why: 'an upgrade deleted its files, or they were never built',
    hint: 'if bzzz was upgraded, restart the daemon; in a source checkout, run `npm run build`',
  });
}
