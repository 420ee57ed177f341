/**
 * Cooperative multitasking for long computations.
 * @module
 */

/**
 * A computation that pauses every few milliseconds. The caller resumes it with `next()`, and should
 * let the event loop run in between.
 */
export type Work<T> = Generator<void, T, void>;
