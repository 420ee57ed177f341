/**
 * Runs a node in its own process, for a test to kill. Usage: `direct-victim.ts NAME ADDR PORT`,
 * with the roster chain as hex lines on stdin. It holds a TCP connection to PORT, whose closing
 * tells the test when the process died.
 */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { fromHex } from '../../src/base/bytes.ts';
import { genesisOf, TestNetwork } from './support.ts';

const [name = '', addr = '', port = ''] = process.argv.slice(2);
const lines = (await text(process.stdin)).trim().split('\n');
const chain = lines.map((line) => fromHex(line) ?? new Uint8Array());
const lab = new TestNetwork(await genesisOf('ada'));
const socket = connect(Number(port), '127.0.0.1', () => socket.write(name));
await lab.start(name, chain, { bootstrapPeers: [{ addr }] });
