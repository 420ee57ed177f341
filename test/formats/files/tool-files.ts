/**
 * Fixtures: keys, and signatures over `hello` plus a newline, exactly as other tools wrote them.
 */
export interface ToolFiles {
  readonly key: string;
  readonly signature: string;
}

const lines = (...all: readonly string[]): string => all.map((line) => `${line}\n`).join('');

/** Has two subkeys, one of which can sign. */
const GPG_KEY = lines(
  '-----BEGIN PGP PUBLIC KEY BLOCK-----',
  '',
  'mDMEay0wMhYJKwYBBAHaRw8BAQdAkT5YTOSlnNcPOoVpYwZe6eRg8lVysWAeNDg2',
  'CWc2OfW0Bm1lQGxhYoiWBBMWCAA+FiEEr0LGL+5Q/H5dvUbK9+aZ0XDrVhsFAmst',
  'MDICGwMFCQPCZwAFCwkIBwIGFQoJCAsCBBYCAwECHgECF4AACgkQ9+aZ0XDrVhvd',
  'nQD9FSTRktwGZERCWV7RXDCszESfPJQPe4B2pgw8lnXnp6wA/jY7T0JmLG0eCeEX',
  'HbRqKkrjC5UZONWy+xrj3+zy4gQOuDMEay0wOhYJKwYBBAHaRw8BAQdAPkuWMnwa',
  'LkGk/nAssr6tDuOgOxilLmH7YPqHiRcYpCKI7wQYFggAIBYhBK9Cxi/uUPx+Xb1G',
  'yvfmmdFw61YbBQJrLTA6AhsCAIEJEPfmmdFw61YbdiAEGRYIAB0WIQSzzXUOPA5K',
  'xoSmcvBsKlRTlVe6OQUCay0wOgAKCRBsKlRTlVe6ObB+AQDZ8NjjGYdlveE/FsLg',
  'fO9r7WtdR4/H9NBHCdIMVu0P9gD/dkQ25+Rk2hyMp1O9i/OEgOajeg2rG4qmwxgE',
  'Vz4YfwqwAAEA7vD34jfmasX9aa/Zfl63xSFudQ4pzv6UoJLSSVuyKXMBAPpzcwPt',
  'NQmNIXvLvoMRUvtuelg3CQ1dMu4E/vDSNw4AuDMEay0wbBYJKwYBBAHaRw8BAQdA',
  'RsWlqqFpw+DLboKflcm6zLAA0D59E1P9z2rqtuVpmt+I7wQYFggAIBYhBK9Cxi/u',
  'UPx+Xb1GyvfmmdFw61YbBQJrLTBsAhsCAIEJEPfmmdFw61YbdiAEGRYIAB0WIQRc',
  'Vj+fKKTqkgK59Jp4AsGc9UiUKAUCay0wbAAKCRB4AsGc9UiUKHQDAP9wwsLAEpxR',
  'NSZrrr5GPWoVUeiUgjyefTqceTJNcAgAHAD9EUlC6r9mooL8aOQrEi+FIS5rFMb6',
  'nIIw+dbQkFANewkekwEAraZRX7OQh80cXtjoiTqVvVVzGd3Izv7Of3/ts2QgFD0B',
  'ANzFqb7i0Ib/d4tH2d3ZZL9Ov6ZoDhV5zHXxDF5MYsAN',
  '=g4A/',
  '-----END PGP PUBLIC KEY BLOCK-----',
);

export const TOOL_FILES: Readonly<Record<string, ToolFiles>> = {
  minisign: {
    key: lines(
      'untrusted comment: minisign public key 9D5598402467F30F',
      'RWQP82ckQJhVneaRR9JiCkJZM5iqOWsjNqOvLxGEv5vJrcnVFmBx2caa',
    ),
    signature: lines(
      'untrusted comment: signature from minisign secret key',
      'RUQP82ckQJhVnfB1yo7XJGFNZdrJHT09mW+TDGM5MZhv/hiFvYlG8QjPzPXlVG4NopoO3VualiKAkNwYWQKK57xan+ko0MNNQQw=',
      'trusted comment: timestamp:1798121860\tfile:f\thashed',
      'vKMMI13mTW2jrZCX5xHqHp6R4cYrCfEUTLLEjQbBQ4GmyBxhmAs0IUDQt4S1d84mTsJeFhnOFGjVioNLaF1ODA==',
    ),
  },
  'minisign, whole file': {
    key: lines(
      'untrusted comment: minisign public key 9D5598402467F30F',
      'RWQP82ckQJhVneaRR9JiCkJZM5iqOWsjNqOvLxGEv5vJrcnVFmBx2caa',
    ),
    signature: lines(
      'untrusted comment: signature from minisign secret key',
      'RWQP82ckQJhVnflkGjs+vdUjItYUDLutSUUoDwyYGntK2AluDoAzUwq9Sodwloahsnzi5i2shxiYqcYFg+gT5l0drx001nI6FwQ=',
      'trusted comment: timestamp:1798121860\tfile:f',
      'kaVp2UMq4gu9TPWHCBioZ8ndQ2/bpkEdBDm6iGzGuPdfsKp68Rax5CIMwlP73cw7NDy7O6+PHvkYEIoD1rs4Aw==',
    ),
  },
  'ssh-keygen': {
    key: lines(
      'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILQJ/XImbTzYWxYYJ+/MRMem/3/7nwOFqeQRhb+XMrmX me',
    ),
    signature: lines(
      '-----BEGIN SSH SIGNATURE-----',
      'U1NIU0lHAAAAAQAAADMAAAALc3NoLWVkMjU1MTkAAAAgtAn9ciZtPNhbFhgn78xEx6b/f/',
      'ufA4Wp5BGFv5cyuZcAAAAEZmlsZQAAAAAAAAAGc2hhNTEyAAAAUwAAAAtzc2gtZWQyNTUx',
      'OQAAAEBf8nfnZvI0b660u4VS0/j+Yw4Qgt9/mwJpgvsXd1LhZ2GEBOy5CW69pvhHu206qG',
      'tgsAyWroRWXCNoqjU+IOgM',
      '-----END SSH SIGNATURE-----',
    ),
  },
  openssl: {
    key: lines(
      '-----BEGIN PUBLIC KEY-----',
      'MCowBQYDK2VwAyEASbXM2epLlg6IGd++BpmQ6JOAoz2Mx9Buw4TwrH6aoEo=',
      '-----END PUBLIC KEY-----',
    ),
    signature: lines(
      '4b7a57366b270df23576670607fe10ee522dc5f44300bcd1352784564d3127053c6904e5db90e0c0ceb58b131db4bebb1159093bcaaaa30394fc98a99b3a7a08',
    ),
  },
  signify: {
    key: lines(
      'untrusted comment: signify public key',
      'RWQhuuMW/p5948kVMCLMwqwY6DbytiT1DkTcvvuJjGvCogkYfxbhI0ZA',
    ),
    signature: lines(
      'untrusted comment: verify with s.pub',
      'RWQhuuMW/p5945Dswvv1C59QhIGzieLi24XnwB8GyKejdEIYNBDZdEJutAn37hyGHKMViWIHGoRPPt3sStj+eGeHLhhhw9UgKQY=',
    ),
  },
  'gpg, by a subkey': {
    key: GPG_KEY,
    signature: lines(
      '-----BEGIN PGP SIGNATURE-----',
      '',
      'iH0EABYIACUWIQRcVj+fKKTqkgK59Jp4AsGc9UiUKAUCay0ySgccbWVAbGFiAAoJ',
      'EHgCwZz1SJQoMnMA/1xBEeiFbKyLHBX1KzxS/Xc79IvuBkB9zDS7Psj0mmJLAP9T',
      'F77MGAvXYBUJ2ssp4Bv7wJMrUpg5q0EMB17LPbqhAA==',
      '=p3q3',
      '-----END PGP SIGNATURE-----',
    ),
  },
  'gpg, as text': {
    key: GPG_KEY,
    signature: lines(
      '-----BEGIN PGP SIGNATURE-----',
      '',
      'iH0EARYIACUWIQRcVj+fKKTqkgK59Jp4AsGc9UiUKAUCay0ySgccbWVAbGFiAAoJ',
      'EHgCwZz1SJQoNf4A/2aFGslnP/Ylaw2O7PHMZZRAZXH3XddzLxvjKTlqv+loAP9b',
      'wHvknwpP0q8V9DluQ6RtGSrVilvRzRsZk3YvQH6LBg==',
      '=4Xz0',
      '-----END PGP SIGNATURE-----',
    ),
  },
};

/** A certify-only primary key that expired in February 2024, with a subkey that has no expiry. */
export const EXPIRED_PRIMARY = {
  key: lines(
    '-----BEGIN PGP PUBLIC KEY BLOCK-----',
    '',
    'mDMEZZIAgBYJKwYBBAHaRw8BAQdAFRBuanmjX4CCrVsq3o9HljDk1Cnab6KVDlNe',
    'lqc0nFy0Bm1lQGxhYoiWBBMWCAA+AhsBBQsJCAcCBhUKCQgLAgQWAgMBAh4BAheA',
    'FiEE6wm/9CYMyFxt/XtU3Te7u/EnxP8FAmWTUgAFCQAo3oAACgkQ3Te7u/EnxP9g',
    '8gD+IfJutn/ZFOpAwU6Dlz7mnliA2L3oxlCCG3soKyb9FBQBAJkDE5GEpEmZUpFk',
    'yPXF0OSp2OT23sIm2GC0B/y8HhQJuDMEZZIAvBYJKwYBBAHaRw8BAQdA1tIvk9eP',
    'L6X0TZhHvSkN4hlzBaszfRKRdteFsXNiBxWI7wQYFggAIBYhBOsJv/QmDMhcbf17',
    'VN03u7vxJ8T/BQJlkgC8AhsCAIEJEN03u7vxJ8T/diAEGRYIAB0WIQRELLgCbDuW',
    'Xcm3HHny3+ne98uhkQUCZZIAvAAKCRDy3+ne98uhkSgDAQCMUGHLppC89zyjphHo',
    'YvYWcRtv1LLneI8vzkB9cG5n+AEAl70rHBWRCXiyFW+S8WMwKCl0/CYN8vLvb0RL',
    'GAqMqg6D6AD/WNPnL8L+Ot6qDRpwPN+bLsfLWsLkj8dSCgTYs+e61a8A/jKdofcp',
    'dnDaoi9eGVRBtcAEOekpODWegJ0D0RrRRTEK',
    '=DD8r',
    '-----END PGP PUBLIC KEY BLOCK-----',
  ),
  signedInJanuary: lines(
    '-----BEGIN PGP SIGNATURE-----',
    '',
    'iHUEABYIAB0WIQRELLgCbDuWXcm3HHny3+ne98uhkQUCZZdGgAAKCRDy3+ne98uh',
    'kQ4iAP920epEeocKI7i+Alsmdfdp+VHffWtoerzqJJwLAfq02AEAnxjxIeA7dzSH',
    'hGQgThAr9glMY6PHr2B0Kn2BwVJhmAU=',
    '=jBUO',
    '-----END PGP SIGNATURE-----',
  ),
  signedInMarch: lines(
    '-----BEGIN PGP SIGNATURE-----',
    '',
    'iHUEABYIAB0WIQRELLgCbDuWXcm3HHny3+ne98uhkQUCZeEagAAKCRDy3+ne98uh',
    'kZycAQDk6d+GbDls7GmfOTgU8uaTYQrYbeJKfFNQ67vjGvUGxQEAu3t9uHGJtcJo',
    'vyH87/rNqeTflL4HiRe5xc4Ko6nmwAo=',
    '=Nlil',
    '-----END PGP SIGNATURE-----',
  ),
};
