/**
 * Obtains an ID token that is bound to a login key: a person's through the browser, and a workload's
 * from a command.
 * @module
 */
import { decodeJwt } from 'jose/jwt/decode';
import { ACCESS_LIMITS } from '../../access/types.ts';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { decodeText } from '../../base/file-text.ts';
import { captureProgram, failureOf } from '../../system/program.ts';
import { type BrowserIo, type BrowserSource, browserIdToken } from '../oidc/browser-login.ts';

type Source =
  | ({ readonly type: 'browser' } & BrowserSource)
  | { readonly type: 'command'; readonly command: string };

const COMMAND_LIMITS = { timeoutMs: 30_000, maxBytes: 65_536 };

const commandFailed = (
  why: string,
  hint = 'it must print only an ID token for the audience $BZZZ_AUDIENCE, within 30 seconds; put the command in single quotes',
): BzzzError => new BzzzError('NO_TOKEN', 'the token command failed', { why, hint });

/** Errors never quote the output, which may be a credential for another service. */
function audienceOf(output: string): readonly unknown[] {
  try {
    if (/^[\w.-]+$/.test(output)) return [decodeJwt(output).aud].flat();
  } catch {
    // The error below covers this case.
  }
  throw commandFailed('its output is not a JSON Web Token');
}

async function commandIdToken(
  command: string,
  audience: string,
  env: BrowserIo['env'],
): Promise<string> {
  const { exit, stdout, stderr } = await captureProgram(
    '/bin/sh',
    ['-c', command, 'token-command', audience],
    {
      ...COMMAND_LIMITS,
      env: { ...env, BZZZ_AUDIENCE: audience },
    },
  );
  const [token, message] = [decodeText(stdout)?.trim() ?? '', stderr.toString().trim().slice(-500)];
  // In a pipeline, only the message shows that an earlier program failed.
  const failure = failureOf(exit) ?? (token === '' ? 'it printed no token' : undefined);
  if (failure !== undefined)
    throw commandFailed(message === '' ? failure : `${failure}: ${quoted(message)}`);
  // A host could use a token with any other audience at that service, so it is never sent.
  const found = audienceOf(token);
  if (found.length === 1 && found[0] === audience) return token;
  throw commandFailed(
    `its token has the audience ${quoted(found.join(', ').slice(0, 200))}`,
    'request a token for only the audience $BZZZ_AUDIENCE; if the audience is fixed before the job starts, as in GitLab CI, use a login file from `bzzz user add NAME --out FILE`',
  );
}

/** @throws NO_TOKEN, TOO_LARGE, and the errors of {@link browserIdToken}. */
export async function fetchIdToken(
  source: Source,
  binding: string,
  io: BrowserIo,
): Promise<string> {
  const token = await (source.type === 'command'
    ? commandIdToken(source.command, binding, io.env)
    : browserIdToken(source, binding, io));
  const { idTokenBytes } = ACCESS_LIMITS;
  if (token.length <= idTokenBytes) return token;
  throw new BzzzError(
    'TOO_LARGE',
    `the ID token has ${token.length} bytes, which exceeds the limit of ${idTokenBytes}`,
    {
      hint: 'configure the provider to omit large claims, such as groups',
    },
  );
}
