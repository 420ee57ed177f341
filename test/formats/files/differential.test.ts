/**
 * Differential test of `bzzz verify --key` against sqv, gpgv, minisign, signify and ssh-keygen.
 * bzzz may report "valid" only if every tool for the format does. If they all do, bzzz must report
 * "valid" or "unsupported".
 *
 * The test prints the number of cases. TEST_HISTORIES sets the number of random OpenPGP key
 * histories, and TEST_SEED sets the seed.
 *
 * Where sqv 1.1 and gpgv 2.2 disagree, bzzz follows the stricter tool:
 *
 * | Case                                                        | sqv     | gpgv    | bzzz        |
 * | ----------------------------------------------------------- | ------- | ------- | ----------- |
 * | Key or subkey revoked as compromised or for no known reason | rejects | accepts | invalid     |
 * | Signed after the key expired, was superseded or was retired | rejects | accepts | invalid     |
 * | Signed before that                                          | accepts | accepts | warning     |
 * | Signature dated in the future, even by seconds              | rejects | accepts | invalid     |
 * | Signature expired, or older than the key                    | rejects | rejects | invalid     |
 * | Subkey without a valid binding or back signature            | rejects | rejects | invalid     |
 * | Signing flag lost, or subkey binding expired, after signing | accepts | rejects | invalid     |
 * | One good signature, and a bad one from a key in the file    | accepts | rejects | invalid     |
 * | Signature older than every self-signature                   | rejects | accepts | unsupported |
 * | No usage flags, or SHA-1 in a signature or self-signature   | rejects | accepts | unsupported |
 * | Unknown critical subpacket or notation                      | rejects | rejects | unsupported |
 *
 * If one of several signers' keys is missing, sqv, apt and bzzz accept, and gpgv exits with 2.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { inProcess } from '../../cli/harness.ts';
import { isMissing } from '../../support/signing-tools.ts';
import {
  type Case,
  minisignTool,
  type Outcome,
  openPgpTools,
  type Reference,
  signifyTool,
  sshTool,
  ToolDir,
} from './differential/case.ts';
import { gnupgCases } from './differential/gnupg-cases.ts';
import { packetCases, randomCases } from './differential/packet-cases.ts';
import { minisignCases, signifyCases, sshCases } from './differential/plain-cases.ts';

const root = mkdtempSync(join(tmpdir(), 'bzzz-diff-'));
let total = 0;
afterAll(() => {
  rmSync(root, { recursive: true, force: true });
  console.log(`differential test: ${total} cases in all`);
});

async function askBzzz(dir: ToolDir, one: Case): Promise<{ answer: Outcome; output: string }> {
  dir.writeCase(one);
  const path = (name: string): string => join(dir.dir, name);
  const args = ['verify', '--key', path('key'), '--signature-file', path('signature')];
  if (one.file !== null) args.push('--file', path('message'));
  if (one.namespace !== undefined) args.push('--namespace', one.namespace);
  const { code, stdout, stderr } = await inProcess(args, { home: dir.dir });
  const output = stdout + stderr;
  if (code === 0 || code === 1) {
    expect(stdout, `${one.name}: ${stderr}`).toMatch(code === 0 ? /^valid/ : /^NOT valid/);
    return { answer: code === 0 ? 'valid' : 'invalid', output };
  }
  expect(code, `${one.name}: ${output}`).toBe(2);
  return { answer: stderr.includes('NOT_SUPPORTED') ? 'unsupported' : 'unreadable', output };
}

function compare(
  title: string,
  programs: readonly string[],
  reference: Reference,
  generate: (dir: ToolDir) => readonly Case[] | Promise<readonly Case[]>,
): void {
  it.skipIf(programs.some(isMissing))(`verify agrees with ${title}`, async () => {
    const cases = await generate(new ToolDir(root));
    const dir = new ToolDir(root);
    const problems: string[] = [];
    const counts = { valid: 0, invalid: 0, unsupported: 0, unreadable: 0 };
    for (const one of cases) {
      const { answer, output } = await askBzzz(dir, one);
      const original = { ...one, ...one.original };
      dir.writeCase(original);
      const outcomes = reference(dir, original);
      const isAccepted = Object.values(outcomes).every(Boolean);
      const agrees = answer === 'unsupported' || isAccepted === (answer === 'valid');
      const isExpected = answer === (one.expected ?? answer) && one.output?.test(output) !== false;
      if (!agrees || !isExpected) {
        problems.push(`${one.name}: ${JSON.stringify(outcomes)}, bzzz ${answer}: ${output}`);
      }
      counts[answer]++;
    }
    total += cases.length;
    console.log(
      `${title}: ${cases.length} cases, ${JSON.stringify(counts)}, ${problems.length} disagree`,
    );
    expect(problems).toEqual([]);
    expect(Math.min(counts.valid, counts.invalid)).toBeGreaterThan(0);
  });
}

const OPENPGP = ['gpg', 'gpgv', 'sqv'];
compare('minisign', ['minisign'], minisignTool, minisignCases);
compare('signify', ['signify-openbsd'], signifyTool, signifyCases);
compare('ssh-keygen', ['ssh-keygen'], sshTool, sshCases);
compare('sqv and gpgv on files from GnuPG', OPENPGP, openPgpTools, gnupgCases);
compare('sqv and gpgv on crafted packets', OPENPGP, openPgpTools, packetCases);
compare('sqv and gpgv on random key histories', OPENPGP, openPgpTools, () =>
  randomCases(Number(process.env.TEST_HISTORIES ?? 60), Number(process.env.TEST_SEED ?? 1)),
);
