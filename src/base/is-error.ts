/**
 * Recognizes the errors of any realm. Jest runs a program in its own realm, where the errors that
 * Node throws are not instances of `Error`.
 * @module
 */

const ERROR_TAG = /^\[object (?:Error|DOMException)\]$/;

export const isError = (value: unknown): value is Error =>
  value instanceof Error || ERROR_TAG.test(Object.prototype.toString.call(value));
