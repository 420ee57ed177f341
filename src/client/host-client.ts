/**
 * The port through which the client's checks reach a cluster. The library and the command line both
 * implement it.
 * @module
 */
import type { Link } from '../access/link.ts';
import type { LoginHosts } from './known-hosts.ts';
import type { RouteInput, Routes } from './types.ts';

/** The part of a login that the checks use. */
export interface LoginState extends LoginHosts {
  readonly link: Pick<Link, 'hosts' | 'hardened' | 'clusterId' | 'clusterName'>;
  /** Returns a fact that two hosts have confirmed earlier. */
  recall(subject: string): unknown;
  /** Lists the stored facts once, so that recalling an unknown subject needs no file access. */
  indexFacts(): Pick<LoginState, 'recall'>;
  remember(subject: string, fact: string): Promise<void>;
}

/** A client for one host, or one that fails over between several. */
export interface HostClient {
  /** The current host, for messages. */
  readonly name: string;
  /** Only a login knows it. */
  readonly peerId: string | undefined;
  readonly login: LoginState | undefined;
  /** Returns the response of one host, which is neither validated nor confirmed. */
  unchecked<R extends keyof Routes>(route: R, input?: RouteInput<R>): Promise<Routes[R]['result']>;
  /** Returns a client whose calls also end when the signal aborts. */
  until(signal: AbortSignal): HostClient;
  /** Returns a client for each witness of a login, or undefined if the user trusts the host. */
  witnesses(): Promise<readonly HostClient[] | undefined>;
  /** Returns a client for each host. */
  allHosts(): readonly HostClient[];
  warn(text: string): void;
}
