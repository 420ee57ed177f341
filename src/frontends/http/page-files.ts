/**
 * The files of the page, from the folder of the program. They have no secrets: whoever reaches the
 * listener may load them, and then needs a token.
 * @module
 */
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { BzzzError } from '../../base/errors.ts';

interface PageFile {
  readonly name: string;
  readonly type: string;
}

/** Paths of the page. */
export const PAGE_PATHS = ['/', '/page.js', '/style.css'] as const;
type PagePath = (typeof PAGE_PATHS)[number];

/** By the path of a request. */
const FILES: ReadonlyMap<string, PageFile> = new Map<PagePath, PageFile>([
  ['/', { name: 'index.html', type: 'text/html; charset=utf-8' }],
  ['/page.js', { name: 'page.js', type: 'text/javascript; charset=utf-8' }],
  ['/style.css', { name: 'style.css', type: 'text/css; charset=utf-8' }],
]);

/** Nothing from elsewhere is loaded, run or asked, and no other page shows this one in a frame. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

export interface PageAnswer {
  readonly bytes: Uint8Array;
  readonly headers: Readonly<Record<string, string>>;
}

/** The program is one file in `dist`; its sources have the page's beside them once it was built. */
const folders: readonly URL[] = [
  new URL('page/', import.meta.url),
  new URL('../../../dist/page/', import.meta.url),
];

const compress = promisify(gzip);

interface Content {
  readonly plain: Uint8Array;
  readonly compressed: Uint8Array;
}

/** Read and compressed once, because strangers may ask for them too. */
const contents = new Map<string, Promise<Content>>();

/**
 * @param accepted the `accept-encoding` of the request.
 * @throws NOT_FOUND for another path, and where the program was not built.
 */
export async function pageFile(path: string, accepted = ''): Promise<PageAnswer> {
  const file = FILES.get(path);
  if (file === undefined) throw new BzzzError('NOT_FOUND', `the page has no ${path}`);
  const headers = {
    'content-type': file.type,
    'content-security-policy': POLICY,
    'cache-control': 'no-cache',
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'no-referrer',
    vary: 'accept-encoding',
  };
  const content = await contentOf(file.name);
  if (!/\bgzip\b/.test(accepted)) return { bytes: content.plain, headers };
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
    const plain = await readFile(new URL(name, folder)).catch(() => undefined);
    if (plain !== undefined) return { plain, compressed: await compress(plain) };
  }
  throw new BzzzError('NOT_FOUND', 'this program was not built with its page', {
    hint: 'in a checkout: `npm run build`',
  });
}
