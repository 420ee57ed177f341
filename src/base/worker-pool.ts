/**
 * A worker pool: processes a list with bounded concurrency.
 * @module
 */

/** Calls `work` for each item, a few at a time. After an error, it only finishes the running calls. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  workers: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  let next = 0;
  const errors: unknown[] = [];
  const worker = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      await work(items[next++] as T).catch((thrown: unknown) => errors.push(thrown));
    }
  };
  await Promise.all(Array.from({ length: workers }, worker));
  if (errors.length > 0) throw errors[0];
}
