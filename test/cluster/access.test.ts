/** Runs the examples of docs/how-to/host-tokens.md and docs/how-to/remote-access.md against real daemons. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Cluster, projectRoot } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { bareProxy, lacksNginx, type Nginx, startNginx } from '../support/nginx.ts';
import { mismatches, type OpenApi } from '../support/openapi.ts';
import { steps } from '../support/pages.ts';
import { Users } from '../support/users.ts';

let cluster: Cluster;
let place: Record<string, string>;
/** The daemon's address, for plain HTTP. */
let daemon: string;
/** Request headers with a token that has every permission. */
let headers: Record<string, string>;

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
const OCTETS = { 'content-type': 'application/octet-stream' };

beforeAll(async () => {
  const port = await freePort();
  cluster = await Cluster.start(3);
  const attic = cluster.node(0);
  await attic.kill('SIGTERM');
  attic.options = ['--http', `127.0.0.1:${port}`];
  await attic.start();
  await cluster.meshed();
  place = { 'attic:8750': `127.0.0.1:${port}` };
  writeFileSync(join(attic.home, 'app.tar.gz'), Buffer.alloc(100_000, 1));
  await type(attic, 'bzzz key create release --threshold 2 --parties 3');
  await type(attic, steps('access:token'));
  await type(attic, 'bzzz token create --may operate,sign,write --out all.token');
  daemon = `http://127.0.0.1:${port}`;
  const token = readFileSync(join(attic.home, 'all.token'), 'utf8');
  headers = { authorization: `Bearer ${token.trim()}` };
});
afterAll(() => cluster?.stop());

const hasGo = (() => {
  try {
    return execFileSync('go', ['version']).length > 0;
  } catch {
    console.log('the program in Go is not run: there is no `go` here');
    return false;
  }
})();

/** These programs check that their TLS libraries accept the host's certificate. */
const pythonClient = (host: string | undefined) => `cat > sign.py <<'END'
import json, ssl, urllib.request
url = 'https://${host}/v1/sign?key=release'
token = open('ci.token').read().strip()
headers = {'Authorization': f'Bearer {token}', 'Content-Type': 'application/octet-stream'}
request = urllib.request.Request(url, open('app.tar.gz', 'rb').read(), headers)
trust = ssl.create_default_context(cafile='attic.pem')
print(json.load(urllib.request.urlopen(request, context=trust))['signature'])
END
python3 sign.py
`;
const goClient = (host: string | undefined) => `cat > sign.go <<'END'
package main

import ("crypto/tls"; "crypto/x509"; "io"; "net/http"; "os"; "strings")

func main() {
	authority, _ := os.ReadFile("attic.pem")
	token, _ := os.ReadFile("ci.token")
	file, _ := os.Open("app.tar.gz")
	trust := x509.NewCertPool()
	trust.AppendCertsFromPEM(authority)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trust}}}
	request, _ := http.NewRequest("POST", "https://${host}/v1/sign?key=release", file)
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Content-Type", "application/octet-stream")
	answer, err := client.Do(request)
	if err != nil { panic(err) }
	io.Copy(os.Stdout, answer.Body)
}
END
go run sign.go
`;

describe('a client with a token gets the same signature as a local command', () => {
  const signs = async (lines: string): Promise<void> => {
    const attic = cluster.node(0);
    const signed = await type(attic, 'bzzz -q sign release --file app.tar.gz');
    expect(await type(attic, lines)).toContain(signed.trim());
  };

  it('with the bzzz command', () => signs(steps('access:elsewhere')));
  it('with curl', () => signs(steps('access:curl', place)));
  it('with Python', () => signs(pythonClient(place['attic:8750'])));
  it.skipIf(!hasGo)('with Go', () => signs(goClient(place['attic:8750'])));
});

const put = (base: string, body: Uint8Array<ArrayBuffer> | Blob | string): Promise<Response> =>
  fetch(`${base}/v1/records/put?address=${PAGE}`, {
    method: 'POST',
    headers: { ...headers, ...OCTETS },
    body,
  });

describe('the HTTP status of a rejected large upload reaches', () => {
  const PYTHON = `import http.client, sys
connection = http.client.HTTPConnection(sys.argv[1])
connection.request('POST', '/v1/sign?key=release', bytes(40_000_000))
print(connection.getresponse().status)`;

  it('Python, which reads only after sending', async () => {
    const attic = cluster.node(0);
    writeFileSync(join(attic.home, 'upload.py'), PYTHON);
    expect(await type(attic, `python3 upload.py ${new URL(daemon).host}`)).toBe('401\n');
  });

  it.each(['Expect: 100-continue', 'Expect:'])('curl with "%s"', async (header) => {
    const curl = `curl -sS -o /dev/null -w '%{http_code}' -H '${header}' -X POST -T - ${daemon}/v1/sign`;
    expect(await type(cluster.node(0), `head -c 40000000 /dev/zero | ${curl}`)).toBe('401');
  });

  it('fetch', async () => {
    const mib = new Blob([new Uint8Array(1_048_576)]);
    const response = await put(daemon, new Blob(Array(1_025).fill(mib)));
    expect([response.status, await response.text()]).toEqual([
      413,
      expect.stringContaining('TOO_LARGE'),
    ]);
  });
});

describe('the OpenAPI document', () => {
  const PROGRAM = `
import { readFileSync } from 'node:fs';
import { Api } from './api.ts';

const token = readFileSync('all.token', 'utf8').trim();
const { v1, readyz } = new Api({
  baseUrl: process.argv[2],
  securityWorker: () => ({ headers: { Authorization: 'Bearer ' + token } }),
});
const address = '${PAGE}';
await v1.postRecordsPut({ address, bytes: 'generated', encoding: 'utf8' });
const signed = await v1.postSign({ key: 'release', message: 'abcd' });
const { signature } = signed.data;
console.log(JSON.stringify([
  (await readyz.getReadyz()).data.ready,
  (await v1.postKeysByNameVerify('release', { message: 'abcd', signature })).data.valid,
  (await v1.getRecordsGet({ address })).data.response.data.size,
  await v1.getKeysByName('missing').catch(({ error }) => error.error.code),
]));
`;

  it('generates a working client', async () => {
    const attic = cluster.node(0);
    const generator = join(projectRoot, 'node_modules/.bin/swagger-typescript-api');
    const node = `'${process.execPath}'`;
    const filled = { 'npx swagger-typescript-api': `${node} '${generator}'` };
    const document = await (await fetch(`${daemon}/openapi.json`, { headers })).text();
    writeFileSync(join(attic.home, 'openapi.json'), document);
    await type(attic, steps('access:generate', filled));
    writeFileSync(join(attic.home, 'program.mjs'), PROGRAM);
    // The generated code has an enum, which Node cannot run without compiling it.
    const bundler = join(projectRoot, 'node_modules/.bin/rolldown');
    await type(attic, `${node} '${bundler}' program.mjs --platform node --file built.mjs`);
    const printed = await type(attic, `${node} built.mjs ${daemon}`);
    expect(JSON.parse(printed)).toEqual([true, true, 9, 'NOT_FOUND']);
  });

  it('has schemas that match the responses of a daemon', async () => {
    const api = (await (await fetch(`${daemon}/openapi.json`, { headers })).json()) as OpenApi;
    const found: string[] = [];
    const refused: string[] = [];
    const call = async (route: string, query = '', body?: object, id = ''): Promise<unknown> => {
      const [method = '', template = ''] = route.split(' ');
      const path = template
        .replace('{name}', 'release')
        .replace('{key}', 'tls')
        .replace('{id}', id);
      const response = await fetch(daemon + path + query, {
        method,
        headers: { ...headers, 'content-type': 'application/json' },
        body: body === undefined ? null : JSON.stringify(body),
      });
      const json: unknown = await response.json();
      found.push(...mismatches(api, route, response.status, json));
      if (!response.ok) refused.push(route);
      return json;
    };
    await cluster.founder.post('/v1/ca', { name: 'tls', names: ['*.lab'], suite: 'ed25519' });
    const at = `?address=${PAGE}`;
    await call('POST /v1/invitations', '', {});
    await call('POST /v1/records/put', '', { address: PAGE, bytes: 'abcd' });
    await call('POST /v1/records/announce', '', { address: PAGE });
    await call('POST /v1/keys/{name}/stop');
    await call('POST /v1/keys/{name}/start');
    const signed = await call('POST /v1/sign', '', { key: 'release', message: 'ab', fresh: true });
    const queries: Record<string, string> = {
      '/readyz': '?verbose',
      '/v1/dht/find': at,
      '/v1/keys/{name}/export': '?format=ssh',
      '/v1/records/contents': '',
      '/v1/records/under-replicated': '',
      '/v1/records/unreadable': '',
      '/v1/results': `?address=${(signed as { address: string }).address}`,
      '/v1/roster/loss': `?hosts=${cluster.node(2).name}&force`,
      '/v1/replacements/plan': `?old=${cluster.node(2).name}&new=${cluster.node(1).name}`,
    };
    for (const [path, { get }] of Object.entries(api.paths)) {
      const isJson = get?.responses[200]?.content?.['application/json'] !== undefined;
      if (!isJson || get['x-scope'] === 'owner') continue;
      const query = queries[path] ?? (path.startsWith('/v1/records/') ? at : '');
      await call(`GET ${path}`, query, undefined, (signed as { sessionId: string }).sessionId);
    }
    await call('DELETE /v1/records', at);
    await call('GET /v1/records/content');
    expect(found).toEqual([]);
    // The message of a finished session expires quickly.
    const unexpected = refused.filter((route) => !/\/(?:message|review)$/.test(route));
    // Only users can list approvals.
    expect(unexpected).toEqual(['GET /v1/approvals', 'GET /v1/records/content']);
  });
});

describe.skipIf(lacksNginx('a reverse proxy'))('behind nginx', () => {
  let bare: Nginx;
  let proxy: string;
  beforeAll(async () => {
    bare = await startNginx(bareProxy(daemon));
    proxy = `http://127.0.0.1:${bare.port}`;
  });
  afterAll(() => bare?.stop());

  it.each([
    ['/v1/events', 'retry: '],
    [`/v1/records/watch?address=${PAGE}`, 'event: put'],
  ])('does not buffer %s with default settings', async (path, wanted) => {
    const { body } = await fetch(proxy + path, { headers, signal: AbortSignal.timeout(30_000) });
    expect((await put(proxy, path)).status).toBe(201);
    let text = '';
    for await (const part of body ?? []) {
      text += Buffer.from(part);
      if (text.includes(wanted)) break;
    }
    expect(text).toContain(wanted);
  });

  it('keeps Content-Length with default settings, so that a truncated download is detected', async () => {
    await put(daemon, new Uint8Array(3_000_000));
    const response = await fetch(`${proxy}/v1/records/content?address=${PAGE}`, { headers });
    expect(response.headers.get('content-length')).toBe('3000000');
    expect((await response.arrayBuffer()).byteLength).toBe(3_000_000);
  });

  it('signs a large file with the documented configuration', async () => {
    const attic = cluster.node(0);
    const [certificate, key] = [join(attic.home, 'proxy.crt'), join(attic.home, 'proxy.key')];
    await type(
      attic,
      `openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout proxy.key -out proxy.crt
      head -c 3000000 /dev/urandom > large.bin`,
    );
    const documented = await startNginx((listen) =>
      steps('access:nginx', {
        '443': listen,
        'http://127.0.0.1:8750': daemon,
        'bzzz.example.org': 'localhost',
        '/etc/nginx/bzzz.crt': certificate,
        '/etc/nginx/bzzz.key': key,
      }),
    );
    onTestFinished(() => documented.stop());
    const origin = `https://localhost:${documented.port}`;
    const curl = `curl -sS --cacert proxy.crt --data-binary @large.bin -H 'Origin: ${origin}' \\
      -H 'Content-Type: application/octet-stream' '${origin}/v1/sign?key=release'`;
    const signed = await type(attic, `${curl} -H "Authorization: Bearer $(cat ci.token)"`);
    expect(JSON.parse(signed)).toHaveProperty('signature');
    expect(JSON.parse(await type(attic, curl)).error.code).toBe('NO_TOKEN');
  });
});

describe('token rotate', () => {
  const path = (name: string): string => join(cluster.node(0).home, name);
  const read = (name: string): string => readFileSync(path(name), 'utf8');
  const run = (lines: string): Promise<string> => type(cluster.node(0), lines);
  const statusWith = async (token: string): Promise<number> =>
    (await fetch(`${daemon}/v1/status`, { headers: { authorization: `Bearer ${token.trim()}` } }))
      .status;

  it("replaces the token in its file, and keeps another host's", async () => {
    const old = read('ci.token').trim();
    const other = `bzzz-token1.${'0'.repeat(16)}.${'a'.repeat(43)}.${'b'.repeat(43)}=.cellar:8750`;
    writeFileSync(path('ci.token'), `\ufeff# attic\r\n${old}\r\n${other}\r\n`);
    expect(await run(steps('access:rotate'))).toMatch(
      /^ci +(?:\S+ +){3}rotated .*^ci +(?:\S+ +){3}active /ms,
    );
    const [comment, next = '', ...rest] = read('ci.token').split('\r\n');
    expect([comment, next === old, rest]).toEqual(['\ufeff# attic', false, [other, '']]);
    expect([await statusWith(old), await statusWith(next)]).toEqual([200, 200]);
    expect((await run('bzzz token ls -q')).match(/^ci$/gm)).toHaveLength(1);
    expect(await run('bzzz audit --action token.rotate')).toMatch(/token.rotate +ok +ci\n/);
    expect(await run('bzzz audit --actor ci')).toContain('key.sign ');
    await run('bzzz token revoke ci');
    expect([await statusWith(old), await statusWith(next)]).toEqual([401, 401]);
  });

  it.each([
    ['/dev/full', 'was not rotated'],
    ['missing/a.token', 'does not exist'],
    ['attic.pem', 'is not a token file'],
    ['all.token', 'contains the token operate, not'],
  ])('keeps the old secret if it cannot use %s', async (out, error) => {
    const body = { may: ['read'] };
    const made = await cluster.node(0).post<{ token: string; name: string }>('/v1/tokens', body);
    const rotation = run(`bzzz token rotate ${made.name} --overlap 0 --out ${out}`);
    await expect(rotation).rejects.toThrow(error);
    expect(await statusWith(made.token)).toBe(200);
  });
});

it('a program signs with its login file', async () => {
  const ci = (await Users.init(cluster, { ci: { may: ['sign:release'] } })).get('ci');
  const attic = cluster.node(0);
  const signed = await type(attic, 'bzzz -q sign release --file app.tar.gz');
  const setup = `cp ${ci.file} .; export XDG_STATE_HOME=${ci.home}`;
  const printed = await type(attic, `${setup}\n${steps('access:login')}`);
  expect(printed).toMatch(/^user +ci$/m);
  expect(printed).toContain(signed.trim());
});
