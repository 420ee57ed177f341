/** Starts `bzzz agent --transit`, and sends requests to it as Vault's clients do. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { type RequestOptions, request } from 'node:https';
import { text as readText } from 'node:stream/consumers';

interface AgentFiles {
  readonly address: string;
  readonly tokenFile: string;
  readonly certificateFile: string;
}

export interface RunningAgent extends AgentFiles {
  /** Sends SIGTERM, and returns the exit code. */
  stop(): Promise<number | null>;
}

/** @param line a shell command that runs the agent without a program. */
export async function startAgent(
  line: string,
  env: NodeJS.ProcessEnv,
  cwd: string,
): Promise<RunningAgent> {
  const child = spawn('sh', ['-c', `exec ${line.trim()} --json`], {
    env: { ...process.env, ...env },
    cwd,
  });
  const [exited, errors] = [once(child, 'exit'), readText(child.stderr)];
  const [printed] = await Promise.race([once(child.stdout, 'data'), exited]);
  const files = JSON.parse(String(printed));
  if (files?.address === undefined) throw new Error(`the agent did not start: ${await errors}`);
  async function stop(): Promise<number | null> {
    child.kill();
    return (await exited)[0];
  }
  return { ...files, stop };
}

/** Sends a GET request, or with a body a PUT request. */
export async function askAgent(
  { address, tokenFile, certificateFile }: AgentFiles,
  path: string,
  body?: object,
  options: RequestOptions = {},
) {
  const outgoing = request(address + path, {
    method: body === undefined ? 'GET' : 'PUT',
    agent: false,
    ca: readFileSync(certificateFile),
    headers: { 'x-vault-token': readFileSync(tokenFile, 'utf8').trim() },
    ...options,
  });
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    outgoing.on('response', resolve).on('error', reject).end(JSON.stringify(body)),
  );
  const text = await readText(response);
  const data: Record<string, unknown> = text.startsWith('{') ? JSON.parse(text).data : {};
  return { status: response.statusCode, headers: response.headers, text, data };
}
