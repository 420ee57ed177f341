/**
 * The format of a response that reports progress: one JSON value per line. Each line but the last
 * is `{"progress":{"replicatedBytes":N}}`. The last line is the body of an ordinary response.
 * @module
 */

/** A client asks for the format by naming this type in `Accept`. */
export const PROGRESS_TYPE = 'application/x-ndjson';

export const progressLine = (replicatedBytes: number): string =>
  `${JSON.stringify({ progress: { replicatedBytes } })}\n`;

/**
 * Reads a response, and passes each progress report to `onProgress` when it arrives.
 * @returns the last line.
 */
export async function readProgressLines(
  chunks: AsyncIterable<Uint8Array>,
  onProgress: (replicatedBytes: number) => void,
): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of chunks) {
    text += decoder.decode(chunk, { stream: true });
    text = text.replace(/^\{"progress":.*\n/gm, (line) => {
      onProgress(JSON.parse(line).progress.replicatedBytes);
      return '';
    });
  }
  return text;
}
