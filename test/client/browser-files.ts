/** Test support: builds the client's browser bundle in memory. */
import { clientBundle, clientOutput } from '../../scripts/client-bundle.mjs';

export interface BrowserFile {
  readonly code: string;
  /** The files that it imports statically. */
  readonly imports: readonly string[];
}

/** Returns the files by name. The entry point is `browser.js`. */
export async function browserFiles(): Promise<ReadonlyMap<string, BrowserFile>> {
  const bundle = await clientBundle('browser');
  const { output } = await bundle.generate(clientOutput('browser'));
  await bundle.close();
  const chunks = output.flatMap((one) => (one.type === 'chunk' ? [one] : []));
  return new Map(chunks.map(({ fileName, code, imports }) => [fileName, { code, imports }]));
}
