/**
 * The media type of a version whose content is encrypted to a list of members.
 * @module
 */
export const ENCRYPTED_TYPE = 'application/vnd.bzzz.sealed';
