/** Searches a data directory for the host's private keys. */
import { createPrivateKey } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

/** Reads both unencrypted keys. Returns a function that lists the files which contain either. */
export function hostKeyFinder(dataDir: string): (dir?: string) => string[] {
  const seed = readFileSync(join(dataDir, 'identity.key')).subarray(4, 36);
  const pem = readFileSync(join(dataDir, 'http.key'), 'utf8');
  const scalar = Buffer.from(createPrivateKey(pem).export({ format: 'jwk' }).d!, 'base64url');
  const needles = [seed, scalar, pem.split('\n')[2]!];
  return (dir = dataDir) =>
    readdirSync(dir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
      .filter((path) => needles.some((needle) => readFileSync(path).includes(needle)))
      .map((path) => relative(dir, path))
      .sort();
}
