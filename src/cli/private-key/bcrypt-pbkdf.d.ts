declare module 'bcrypt-pbkdf' {
  const library: {
    /** Fills `key`. Returns 0 on success, and -1 for invalid arguments. */
    pbkdf(
      passphrase: Uint8Array,
      passphraseLength: number,
      salt: Uint8Array,
      saltLength: number,
      key: Uint8Array,
      keyLength: number,
      rounds: number,
    ): number;
  };
  export default library;
}
