/**
 * The minimum of UCXL address handling that the client needs: normalization, pattern matching and
 * ownership. An address has the form `ucxl://agent:role@project:task/path`. An agent that begins
 * with `n-` names a host, and only that host may write to the address. The agent `self` stands for
 * the host that serves the request. Full validation is left to the daemon. Pure.
 * @module
 */
import { matchesPath } from '../base/glob.ts';

interface ParsedAddress {
  /** Agent, role, project and task. */
  readonly names: readonly string[];
  readonly path: string;
}

const ADDRESS = /^ucxl:\/\/([\w-]+):([\w-]+)@([\w-]+):([\w-]+)(?:\/([^?#]*))?$/i;
/** Matches a path that begins with a version selector. */
const TEMPORAL = /^(?:[~^%]|\*[~^%@=])/;

function parse(address: string): ParsedAddress | undefined {
  const [, ...parts] = ADDRESS.exec(address) ?? [];
  const path = (parts.pop() ?? '').replace(/\/$/, '');
  if (parts.length === 0 || TEMPORAL.test(path)) return undefined;
  return { names: parts.map((name) => name.toLowerCase()), path };
}

const format = ({ names: [agent, role, project, task], path }: ParsedAddress): string =>
  `ucxl://${agent}:${role}@${project}:${task}${path === '' ? '' : `/${path}`}`;

/**
 * Returns the canonical form of an address, or undefined if it is malformed or has a version
 * selector.
 */
export function canonicalAddress(address: string): string | undefined {
  const parsed = parse(address);
  return parsed === undefined ? undefined : format(parsed);
}

/** Whether a pattern, or a plain address, matches a canonical address. */
export function matchesPattern(pattern: string, parsed: string): boolean {
  const [wanted, found] = [parse(pattern), parse(parsed)];
  if (wanted === undefined || found === undefined) return false;
  const fits = wanted.names.every((name, i) => name === 'any' || name === found.names[i]);
  return fits && matchesPath(wanted.path, found.path);
}

/**
 * Returns an address's agent. The address may have a version selector, as in the result of a write.
 */
const agentAt = (address: string): string => (ADDRESS.exec(address)?.[1] ?? '').toLowerCase();

/** Whether the agent is `self`, so that the address differs from host to host. */
export const usesSelf = (address: string): boolean => /^ucxl:\/\/self:/i.test(address);

/** Replaces `self` with a host's agent name. */
export const expandSelf = (agent: string, address: string): string =>
  address.replace(/^(ucxl:\/\/)self:/i, `$1${agent}:`);

/** Returns the agent of the only host that may write to the address, or `''` if any host may. */
export function writerOf(address: string): string {
  const agent = agentAt(address);
  return agent.startsWith('n-') ? agent : '';
}
