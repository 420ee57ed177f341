/**
 * Test vectors of encrypted content. Never regenerate them: every later release must be able to
 * decrypt what is stored today. The readers' Ed25519 seeds are `01…01` and `02…02`, and the cluster
 * id is `c1…c1`.
 */
export const VECTORS: readonly { readonly plain: string; readonly sealed: string }[] = [
  {
    plain: '',
    sealed: [
      'Ynp6ei9zZWFsZWQvMQoAAAFbomJhdHgodWN4bDovL3NoYXJlZDpub3Rlc0BsYWI6aGFuZGJvb2svcGFnZS5tZGdy',
      'ZWFkZXJzgqJjYm94WFDLUamtrN3baFALAKAohaAErKbIGPvMwVSTd0QR3ZjNAwT95+S8uyQ0Z44U4+7XTIBj6TSv',
      'OvoAX9mXpC754iIo3rdjc1eOkK54eSm1V66qQmRwZWVyeDQxMkQzS29vV0s5OVZvVnhORTdYenlCd1hFelc3eGhL',
      'N0dwdjg1cjlGM1YzZnlLU1VLUEg1omNib3hYUPtguDjVhZcnqiWGOIX1/atXOUOLEKsTAkERFpNnG0QEkD6/AYMq',
      'fqJ03IjSQmBi7UAuQEFNUzxLqH+5vTSJkJktmqvbJRp/cyTj2cm06c1wZHBlZXJ4NDEyRDNLb29XSldvYXFaaERh',
      'b0VGc2hGN1JoMWJwWTlvaGloRmh6Y1c2ZDY5THIyTkFTdXFVO/mL34h1DOxkACK1wlrZ905ys3QywP1NDvkOvclt',
      '2TFJRc04lH7zgAl0127XDlWe2kQgzpTRbQ9a6XnId0bpMpTIZ5PYd5ck',
    ].join(''),
  },
  {
    plain: 'for two readers\n',
    sealed: [
      'Ynp6ei9zZWFsZWQvMQoAAAFbomJhdHgodWN4bDovL3NoYXJlZDpub3Rlc0BsYWI6aGFuZGJvb2svcGFnZS5tZGdy',
      'ZWFkZXJzgqJjYm94WFDUtdEyN6yCGPyf46qrC2THdvDkg1IShur7t1uBwZBIccoF86Vyd26FrTn1VezTTQQBGI26',
      'wNUljBU+KYSnlr72PepmR6mIbxIrmjHmtgYtsmRwZWVyeDQxMkQzS29vV0s5OVZvVnhORTdYenlCd1hFelc3eGhL',
      'N0dwdjg1cjlGM1YzZnlLU1VLUEg1omNib3hYUH3cG2yo1ai9FFM8aQ18e59U5ItI4n4Ho6B71XJwpRdfXAkm1b8U',
      'DhrEV9QN++6uAfaCA9622BuoJe0DMcX75Bom37w2kDDPw1bZ3rbXj+K6ZHBlZXJ4NDEyRDNLb29XSldvYXFaaERh',
      'b0VGc2hGN1JoMWJwWTlvaGloRmh6Y1c2ZDY5THIyTkFTdXEREAuX6j707v+KbvpqXP6sodo3iqyY6M9OQnW30nKt',
      'rCgIT455tcp/FEvU6ohoxLLhMsHnWszk4b8ACrN4rxzEbOj1tBMDTNzEJy2mFR/amyv8Mp+SapVWug==',
    ].join(''),
  },
];
