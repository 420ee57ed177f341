/** Verifies certificates with rustls, by serving them on the loopback interface to the client xh. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import { type AddressInfo, isIP } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The certificates and the key are in PEM. */
export interface Site {
  readonly root: string;
  /** The leaf, followed by any intermediates. */
  readonly cert: string;
  readonly key: string | Buffer;
  /** Any DNS name, or a loopback address. */
  readonly host: string;
}

/** Returns `OK`, or the client's error message. */
export async function rustlsVerdict({ root, cert, key, host }: Site): Promise<string> {
  const address = isIP(host) ? host : '127.0.0.1';
  const server = createServer({ cert, key }, (_, response) => response.end('OK'));
  await once(server.listen(0, address), 'listening');
  const home = await mkdtemp(join(tmpdir(), 'bzzz-rustls-'));
  try {
    await writeFile(join(home, 'root.pem'), root);
    const { port } = server.address() as AddressInfo;
    const args = [
      ...['--ignore-stdin', '--body', '--timeout=20', '--verify=root.pem'],
      ...(isIP(host) ? [] : [`--resolve=${host}:${address}`]),
      `https://${isIP(host) === 6 ? `[${host}]` : host}:${port}/`,
    ];
    // A proxy or a configuration file could change where the client connects, or its TLS library.
    const env = { PATH: process.env.PATH, HOME: home };
    return await promisify(execFile)('xh', args, { cwd: home, env }).then(
      ({ stdout }) => stdout.trim(),
      String,
    );
  } finally {
    server.close();
    await rm(home, { recursive: true });
  }
}
