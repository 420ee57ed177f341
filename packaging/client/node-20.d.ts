/**
 * Corrections to the type declarations of Node 20.11. Declare an API only if that version has it,
 * or else with `| undefined`, so that every caller must check for it.
 */

interface Buffer {
  // The declarations predate TypeScript's generic typed arrays.
  readonly buffer: ArrayBuffer;
}

declare var AbortSignal: {
  prototype: AbortSignal;
  new (): AbortSignal;
  abort(reason?: unknown): AbortSignal;
  any(signals: readonly AbortSignal[]): AbortSignal;
  timeout(milliseconds: number): AbortSignal;
};

type ReadableStream<T = unknown> = import('stream/web').ReadableStream<T>;
declare var ReadableStream: typeof import('stream/web').ReadableStream;

declare namespace NodeJS {
  type GCFunction = (options?: { type: 'minor' | 'major' }) => void;
}

declare module 'crypto' {
  function createCipheriv(name: 'chacha20-poly1305', key: CipherKey, iv: BinaryLike): CipherCCM;
  function createDecipheriv(name: 'chacha20-poly1305', key: CipherKey, iv: BinaryLike): DecipherCCM;

  const hash: ((name: string, data: BinaryLike, encoding: string) => string) | undefined;
  const argon2:
    | ((name: string, options: object, done: (error: Error | null, key: Buffer) => void) => void)
    | undefined;
}

declare module 'fs' {
  interface ObjectEncodingOptions {
    flush?: boolean;
  }
}

declare module 'fs/promises' {
  function readdir(
    path: string,
    options: { encoding: 'buffer'; withFileTypes: true },
  ): Promise<(Omit<import('fs').Dirent, 'name'> & { name: Buffer })[]>;
}

declare module 'http' {
  interface Agent {
    createConnection(options: unknown, done?: never): unknown;
  }
  interface IncomingHttpHeaders {
    'accept-encoding'?: string | undefined;
  }
}
