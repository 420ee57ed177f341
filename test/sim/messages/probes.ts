/**
 * Instruments the codec, the envelopes and the error class as their files are loaded. This file must
 * not import any of them.
 */
import type { z } from 'zod';
import type { Edit } from '../mutants.ts';

export interface Probes {
  /** The program is about to decode these bytes, which may be invalid. */
  decoding(name: string, schema: z.ZodType, bytes: Uint8Array, maxBytes: number): void;
  /** The schema has accepted the bytes. `value` is its input. */
  decoded(name: string, bytes: Uint8Array, value: unknown): void;
  /** The program is about to verify these bytes as an envelope, which may be invalid. */
  opening(domain: string, bytes: Uint8Array): void;
  sealed(domain: string, envelope: Uint8Array): void;
  /** An INTERNAL error was created. It may be caught and never shown. */
  internal(error: Error): void;
}

/** Holds the probes of the current seed. */
export const instrumented = globalThis as { probes?: Probes | undefined };

const before = (file: string, snippet: string, code: string): Edit => ({
  file,
  snippet,
  replacement: `${code} ${snippet}`,
});

const CHECK = 'check(name, schema, plain === undefined ? readAny(name, bytes) : plain)';

export const PROBE_EDITS: readonly Edit[] = [
  before(
    'src/base/codec.ts',
    'const plain = readPlain(bytes);',
    'globalThis.probes?.decoding(name, schema, bytes, maxBytes);',
  ),
  {
    file: 'src/base/codec.ts',
    snippet: `return ${CHECK};`,
    replacement:
      `const checked = ${CHECK}; ` +
      'globalThis.probes?.decoded(name, bytes, plain ?? readAny(name, bytes)); return checked;',
  },
  before(
    'src/base/envelope.ts',
    'const parts = parseEnvelope(bytes);',
    'globalThis.probes?.opening(domain, bytes);',
  ),
  before(
    'src/base/envelope.ts',
    'return envelope;',
    'globalThis.probes?.sealed(domain, envelope);',
  ),
  before(
    'src/base/errors.ts',
    'this.code = code;',
    "if (code === 'INTERNAL') globalThis.probes?.internal(this);",
  ),
];
