/** A mock npm registry on loopback. It serves only version lists. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';

export interface MockRegistry {
  /** The environment that makes npm use this registry, without a proxy or retries. */
  readonly env: NodeJS.ProcessEnv;
  publish(name: string, version: string): void;
  stop(): void;
}

/** Starts a registry that has exactly the versions in the lock file of the folder `project`. */
export async function startRegistry(project: string): Promise<MockRegistry> {
  const published = new Map<string, object>();
  const publish = (name: string, version: string): void => {
    published.set(name, { ...published.get(name), [version]: { name, version } });
  };
  const { packages } = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8'));
  for (const [path, { version }] of Object.entries<{ version: string }>(packages)) {
    publish(path.replace(/.*node_modules\//, ''), version);
  }
  const server = createServer(({ url = '' }, response) => {
    const name = decodeURIComponent(url.slice(1));
    const versions = published.get(name);
    response.writeHead(versions === undefined ? 404 : 200, {
      'content-type': 'application/json',
      'cache-control': 'public, max-age=300',
    });
    response.end(JSON.stringify({ name, versions }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    env: {
      npm_config_registry: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
      npm_config_noproxy: '127.0.0.1',
      npm_config_offline: 'false',
      npm_config_fetch_retries: '0',
    },
    publish,
    stop: () => server.close().closeAllConnections(),
  };
}
