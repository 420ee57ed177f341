/**
 * What the translation of Vault's API needs from the program that serves it. The daemon runs its own
 * operations (daemon.ts), and the transit agent sends requests to the cluster (../transit-agent).
 * @module
 */
import type { Context } from 'hono';
import type { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import type { KeyView, SignResponse } from '../../mpc/api/responses.ts';

/** The result of each call. Bodies and results have the fields of the native HTTP API. */
export interface Results {
  readonly encrypt: { readonly ciphertext: string; readonly transitVersion?: number | undefined };
  readonly decrypt: { readonly plaintext: string };
  readonly rewrap: { readonly encrypted: Results['encrypt'] };
  readonly sign: Pick<SignResponse, 'suite' | 'signature'>;
  readonly verify: { readonly valid: boolean };
  readonly readKey: Pick<
    KeyView,
    'name' | 'suite' | 'publicKey' | 'transitVersion' | 'createdAt' | 'imported'
  >;
  readonly lookUpToken: {
    readonly id: string;
    readonly name: string;
    readonly policies: readonly string[];
    readonly createdMs: number;
    /** Absent if the token never expires. */
    readonly expiresMs?: number;
  };
  readonly getState: {
    readonly initialized: boolean;
    readonly sealed: boolean;
    readonly version: string;
  };
}

export type CallName = keyof Results;

/** One request, or one item of a batch. */
export interface BackendCall<Name extends CallName> {
  readonly name: Name;
  /** The key in the request's path. */
  readonly key?: string;
  /** The further keys in the path, which only decrypt. */
  readonly predecessors?: readonly string[];
  /** Set for every item of a batch but the first, which stands for the HTTP request. */
  readonly isLaterItem?: boolean;
  /** A backend calls these two in order, once it has authorized the client. */
  checkSyntax?(): void;
  readBody?(): Promise<object | undefined>;
}

/** Serves one HTTP request. */
export interface Backend {
  readonly clock: Clock;
  invoke<Name extends CallName, T>(
    call: BackendCall<Name>,
    respond: (result: Results[Name]) => T,
  ): Promise<T>;
  /** Reads the body as JSON, whatever its content type. An empty body is null. */
  readJson(): Promise<unknown>;
  errorHeaders(error: BzzzError): Record<string, string>;
  /** Responds with JSON, by default with the status 200. */
  send(body: object, status?: number, headers?: Record<string, string>): Response;
}

export interface TransitRoute {
  readonly call: CallName;
  /** Whether clients need no token. */
  readonly isPublic: boolean;
  serve(backend: Backend, c: Context): Promise<Response>;
}
