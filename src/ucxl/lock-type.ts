/**
 * The media type of a held lock. A version of this type is a lock only if it also has a TTL.
 * @module
 */
export const LOCK_TYPE = 'application/vnd.bzzz.lock+json';
