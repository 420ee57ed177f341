/** Runs nginx with a given `server` block, and its defaults for everything else. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from './cluster.ts';
import { freePort } from './free-port.ts';

const NGINX = '/usr/sbin/nginx';

/** Prints the reason for skipping `what` if nginx is not installed. */
export function lacksNginx(what: string): boolean {
  const isMissing = !existsSync(NGINX);
  if (isMissing) console.warn(`skipped: ${what}: nginx is not installed`);
  return isMissing;
}

export interface Nginx {
  readonly port: number;
  stop(): Promise<void>;
}

/** A `server` block with nothing but `proxy_pass`. */
export const bareProxy =
  (upstream: string) =>
  (listen: string): string =>
    `server { listen ${listen}; location / { proxy_pass ${upstream}; } }`;

/** @param serverAt returns the `server` block for a listen address. */
export async function startNginx(serverAt: (listen: string) => string): Promise<Nginx> {
  const port = await freePort();
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-nginx-'));
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${join(dir, kind)};`,
  );
  const file = join(dir, 'nginx.conf');
  writeFileSync(
    file,
    `daemon off; master_process off; pid ${join(dir, 'pid')}; error_log stderr; events {}
    http { access_log off; ${temporary.join(' ')} ${serverAt(`127.0.0.1:${port}`)} }`,
  );
  const child = spawn(NGINX, ['-e', 'stderr', '-p', dir, '-c', file]);
  const ended = once(child, 'close');
  let log = '';
  child.stderr.on('data', (chunk) => {
    log += chunk;
  });
  await until('nginx listens', () => child.exitCode !== null || accepts(port));
  if (child.exitCode !== null) throw new Error(`nginx did not start: ${log}`);
  return {
    port,
    async stop() {
      child.kill('SIGTERM');
      await ended;
      rmSync(dir, { recursive: true, force: true });
    },
  };
}

function accepts(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return new Promise<boolean>((done) => {
    socket.once('connect', () => done(true)).once('error', () => done(false));
  }).finally(() => socket.destroy());
}
