/**
 * An idle libp2p host, used as a baseline for a daemon: `bare-listener.ts PORT PROTOCOL`. It
 * accepts as many streams of PROTOCOL as a daemon does.
 */
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { createLibp2p } from 'libp2p';

const [port = '', protocol = ''] = process.argv.slice(2);
const host = await createLibp2p({
  addresses: { listen: [`/ip4/127.0.0.1/tcp/${port}`] },
  transports: [tcp()],
  streamMuxers: [yamux()],
  connectionEncrypters: [noise()],
  connectionMonitor: { enabled: false },
});
await host.handle(protocol, () => {}, { maxInboundStreams: 4 });
