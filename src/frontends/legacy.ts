/**
 * Encrypted data of the front ends that cannot be rewritten.
 * @module
 */

/**
 * The transit API of 0.3 reported this version for every key. Its clients stored it with their
 * ciphertexts, as in `vault:v1:...`, so a key answers to it besides its own version.
 */
export const SHARED_TRANSIT_VERSION = 1;
