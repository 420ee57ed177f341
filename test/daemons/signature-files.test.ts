/** Interoperability of the cluster's file signatures with third-party signing tools. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { inProcess } from '../cli/harness.ts';
import { untilActive } from '../support/active-key.ts';
import type { Cluster, TestNode } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { failureOf, isMissing, SIGNING_TOOLS, type Signed } from '../support/signing-tools.ts';

const KEY = 'files';
/** A realistic file name, with spaces and non-ASCII letters. */
const FILE = 'Grüße aus Köln.txt';
const dir = mkdtempSync(join(tmpdir(), 'bzzz-files-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

let cluster: Cluster;
let node: TestNode;
beforeAll(async () => {
  cluster = await sharedCluster();
  node = cluster.node(0);
  const holders = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  const parties = ['--threshold', '2', '--parties', '3', '--participants', holders];
  await node.json(['key', 'create', KEY, ...parties]);
  writeFileSync(join(dir, FILE), 'first line\r\nsecond line, without an end');
});

/** Returns the exit code of `bzzz verify` without a daemon. */
async function verify({ key, file, signature }: Signed): Promise<number | null> {
  const args = ['--key', join(dir, key), '--signature-file', join(dir, signature)];
  return (await inProcess(['verify', ...args, '--file', join(dir, file)], { home: dir })).code;
}

/** Writes a copy of a file with one byte changed, in the middle of its longest word. */
function changed(name: string): string {
  const bytes = readFileSync(join(dir, name));
  const words = bytes.toString('latin1').split(/\s/);
  const word = words.reduce((a, b) => (b.length > a.length ? b : a));
  const at = bytes.indexOf(Buffer.from(word, 'latin1')) + Math.floor(word.length / 2);
  bytes[at] = bytes[at] === 0x41 ? 0x42 : 0x41;
  writeFileSync(join(dir, `changed ${name}`), bytes);
  return `changed ${name}`;
}

describe.each(SIGNING_TOOLS)('$program', (tool) => {
  const missing = isMissing(tool.program);

  it.skipIf(missing)('accepts the file and rejects an altered one, as does `verify`', async () => {
    const key = `${tool.program}.key`;
    await node.json(['key', 'export', KEY, '--format', tool.keyFormat, '--out', join(dir, key)]);
    const path = join(dir, FILE);
    const signature = `${FILE}${tool.suffix}`;
    const out = tool.format === 'raw' ? ['--out', join(dir, signature)] : [];
    await node.json(['sign', KEY, '--format', tool.format, '--file', path, ...out]);
    const signed = { key, file: FILE, signature };
    expect(tool.refusal(dir, signed)).toBe('');
    expect(await verify(signed)).toBe(0);
    for (const part of ['key', 'file', 'signature'] as const) {
      const other = { ...signed, [part]: changed(signed[part]) };
      expect(tool.refusal(dir, other), part).not.toBe('');
      expect([1, 2], part).toContain(await verify(other));
    }
    rmSync(join(dir, signature));
  });

  it.skipIf(missing)('signs with a key of its own, which `verify` accepts', async () => {
    const signed = tool.sign(dir, FILE);
    expect(await verify(signed)).toBe(0);
    expect(await verify({ ...signed, file: changed(FILE) })).toBe(1);
  });
});

it('every requester exports the same OpenPGP key', async () => {
  const texts = new Set<string>();
  for (const host of [0, 1, 2].map((i) => cluster.node(i))) {
    await untilActive([host], KEY);
    const args = ['key', 'export', KEY, '--format', 'openpgp'];
    texts.add((await host.json<{ text: string }>(args)).text);
  }
  expect(texts.size).toBe(1);
});

it.skipIf(isMissing('gpg'))('gpg accepts a clearsigned text', async () => {
  const [key, path] = [join(dir, 'inline.key'), join(dir, 'inline.txt')];
  writeFileSync(path, '- Änderungen  \n-----BEGIN nothing-----\r\n\nFrom me\t');
  await node.json(['key', 'export', KEY, '--format', 'openpgp', '--out', key]);
  await node.json(['sign', KEY, '--format', 'openpgp', '--clearsign', '--file', path]);
  const ring = mkdtempSync(join(dir, 'ring-'));
  const gpg = ['gpg', '--batch', '--homedir', ring];
  expect(failureOf(dir, [...gpg, '--import', key])).toBe('');
  expect(failureOf(dir, [...gpg, '--verify', `${path}.asc`])).toBe('');
  const args = ['verify', '--key', key, '--signature-file', `${path}.asc`];
  expect((await inProcess(args, { home: dir })).code).toBe(0);
  expect((await inProcess([...args, '--file', path], { home: dir })).code).toBe(0);
  expect((await inProcess([...args, '--file', key], { home: dir })).code).toBe(1);
});
