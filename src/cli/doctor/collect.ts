/**
 * Collects the files of a support bundle for `bzzz bundle`. Everything is redacted to remove
 * possible secrets. Signing sessions are listed without their purpose or the message to sign.
 * @module
 */

import { arch, cpus, freemem, loadavg, release, type as system, totalmem } from 'node:os';
import { utf8Bytes } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { SessionResponse } from '../../mpc/api/responses.ts';
import { hasService } from '../../node/control-socket/find-socket.ts';
import { redactDocument, redactText } from '../../system/log/redact.ts';
import { captureProgram, failureOf } from '../../system/program.ts';
import { programVersion } from '../../system/version.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { examine } from './examine.ts';

const LOG_LINES = 5_000;
const LOG_MS = 5_000;
const LOG_BYTES = 16 * 1_048_576;
const TIMEOUT_MS = 5_000;

/** A file that could not be collected, and why. */
interface Missing {
  readonly name: string;
  readonly why: string;
}

interface BundleFile {
  readonly name: string;
  readonly data: Uint8Array;
}

interface Collected {
  readonly files: readonly BundleFile[];
  readonly missing: readonly Missing[];
}

/**
 * A `JSON.stringify` replacer for objects that describe a message to sign, which have a `form`
 * field (the message format). It drops their fields that may quote the message.
 */
function omitMessageText(_name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !('form' in value)) return value;
  const {
    text: _text,
    fields: _fields,
    reason: _reason,
    ...rest
  } = value as Record<string, unknown>;
  return rest;
}

const json = (value: unknown): string =>
  `${JSON.stringify(redactDocument(value), omitMessageText, 2)}\n`;

/** Redacts one log line. The daemon's lines are JSON, but systemd adds plain text. */
function logLine(line: string): string {
  try {
    return redactText(JSON.stringify(JSON.parse(line), omitMessageText));
  } catch {
    return redactText(line);
  }
}

const sessionOf = (session: SessionResponse): object => {
  const { sessionId, kind, state, keyId, initiator, parties, attempt, events } = session;
  const { createdAt, expiresAt, endedAt, error, culprits } = session;
  const what = { sessionId, kind, state, keyId, initiator, parties, attempt, events };
  return { ...what, createdAt, expiresAt, endedAt, error, culprits };
};

async function eventsOf(client: ControlClient): Promise<string> {
  const lines: string[] = [];
  for await (const event of client.events({ after: '0.0', follow: false })) {
    // These events list the users by name. The metrics have the version of the list.
    if (event.event === 'access.changed') continue;
    lines.push(`${JSON.stringify(redactDocument(event), omitMessageText)}\n`);
  }
  return lines.join('');
}

/**
 * Reads the log of the system service from the systemd journal. If the daemon is not that service,
 * the location of its log is unknown.
 */
async function logOf(): Promise<string> {
  if (!(await hasService())) {
    throw new BzzzError(
      'NOT_FOUND',
      'cannot collect the log because the daemon is not running as a system service',
      {
        why: 'only the system service logs to the journal',
        hint: 'check the terminal or file that receives the output of `bzzz daemon`',
      },
    );
  }
  const args = ['--unit=bzzz', `--lines=${LOG_LINES}`, '--output=cat', '--no-pager'];
  const limits = { timeoutMs: LOG_MS, maxBytes: LOG_BYTES };
  const { exit, stdout, stderr } = await captureProgram('journalctl', args, limits);
  if (exit.code !== 0) {
    const reason = stderr.toString().trim() || failureOf(exit);
    throw new BzzzError('NOT_FOUND', `journalctl failed: ${reason}`, {
      hint: 'run the command as root, or as a member of the systemd-journal group',
    });
  }
  return stdout.toString().split('\n').map(logLine).join('\n');
}

/** Collects whatever is available, whether or not the daemon is running. */
export async function collect(context: Context): Promise<Collected> {
  const client = await context.onThisHost().client({ waitForStart: false });
  const get = async (
    route: `GET /v1/${'config' | 'status' | 'health' | 'peers' | 'roster'}`,
  ): Promise<unknown> => client.invoke(route, { timeoutMs: TIMEOUT_MS });
  const host = {
    version: programVersion(),
    node: process.version,
    system: system(),
    arch: arch(),
    release: release(),
    cpus: cpus().length,
    load: loadavg(),
    totalMemory: totalmem(),
    freeMemory: freemem(),
  };
  const parts: Readonly<Record<string, () => Promise<string>>> = {
    'host.json': async () => json(host),
    'doctor.json': async () => json(await examine(context)),
    'settings.json': async () => json(await get('GET /v1/config')),
    'status.json': async () => json(await get('GET /v1/status')),
    'health.json': async () => json(await get('GET /v1/health')),
    'peers.json': async () => json(await get('GET /v1/peers')),
    'roster.json': async () => json(await get('GET /v1/roster')),
    'sessions.json': async () => {
      const sessions = await client.invoke('GET /v1/sessions');
      return json(sessions.map(sessionOf));
    },
    // The metrics include memory and CPU usage.
    'metrics.txt': () => client.text('GET', '/metrics', { timeoutMs: TIMEOUT_MS }),
    'events.jsonl': () => eventsOf(client),
    'log.txt': logOf,
  };
  const missing: Missing[] = [];
  const found = await Promise.all(
    Object.entries(parts).map(async ([name, read]): Promise<readonly BundleFile[]> => {
      try {
        return [{ name: `bzzz/${name}`, data: utf8Bytes(await read()) }];
      } catch (thrown) {
        const error = toBzzzError(thrown);
        if (error.code === 'INTERRUPTED') throw error;
        missing.push({ name, why: redactText(error.message) });
        return [];
      }
    }),
  );
  return { files: found.flat(), missing };
}
