/** Builds the bytes that OpenSSH signs, following PROTOCOL.certkeys and RFC 4252, section 7. */
const word = (n: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(n);
  return bytes;
};
const long = (n: number): Buffer => {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(n));
  return bytes;
};
const text = (value: string | Uint8Array): Buffer => {
  const bytes = Buffer.from(value);
  return Buffer.concat([word(bytes.length), bytes]);
};
const publicKey = (key: Uint8Array): Buffer => Buffer.concat([text('ssh-ed25519'), text(key)]);

export interface CertificateOptions {
  readonly ca: Uint8Array;
  readonly principals: readonly string[];
  /** Unix time in seconds. */
  readonly from: number;
  readonly until: number;
  /** The type of the certificate, then the fields of the certified key. */
  readonly key?: readonly [string, ...(string | Uint8Array)[]];
}

/** Returns an unsigned user certificate. */
export const userCertificate = ({
  ca,
  principals,
  from,
  until,
  key: [type, ...key] = ['ssh-ed25519-cert-v01@openssh.com', Buffer.alloc(32, 6)],
}: CertificateOptions): Uint8Array =>
  new Uint8Array(
    Buffer.concat([
      text(type),
      text(Buffer.alloc(32, 5)),
      ...key.map(text),
      long(1),
      word(1),
      text('alice'),
      text(Buffer.concat(principals.map(text))),
      long(from),
      long(until),
      text(''),
      text(Buffer.concat([text('permit-pty'), text('')])),
      text(''),
      text(publicKey(ca)),
    ]),
  );

/**
 * Returns the data that a client signs to log in.
 * @param session the 32-byte session id.
 */
export const login = (key: Uint8Array, user: string, session: Uint8Array): Uint8Array =>
  new Uint8Array(
    Buffer.concat([
      text(session),
      Buffer.of(50),
      text(user),
      text('ssh-connection'),
      text('publickey'),
      Buffer.of(1),
      text('ssh-ed25519'),
      text(publicKey(key)),
    ]),
  );
