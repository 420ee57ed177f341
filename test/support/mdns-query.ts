/**
 * A DNS-SD client: `node mdns-query.ts INTERFACE SOURCE PORT COUNT NAME TYPE`. It sends COUNT queries
 * from SOURCE and PORT to the mDNS group of that address family, and prints each response as a line
 * of JSON. It runs until it is stopped.
 */
import { createSocket } from 'node:dgram';
import { decode, encode, type RecordType } from 'dns-packet';

const [, , device, source = '', port, count, name = '', type] = process.argv;
const isSix = source.includes(':');
const group = isSix ? 'ff02::fb' : '224.0.0.251';
const local = isSix ? `::%${device}` : source;
const isOneShot = port !== '5353';

const socket = createSocket({ type: isSix ? 'udp6' : 'udp4', reuseAddr: true });
socket.on('message', (bytes, from) => {
  const packet = decode(bytes);
  if (packet.type === 'response') console.log(JSON.stringify({ ...packet, from }));
});
socket.bind(Number(port), isOneShot ? source : undefined, () => {
  if (!isOneShot) socket.addMembership(group, local);
  socket.setMulticastInterface(local);
  for (let id = 1; id <= Number(count); id++) {
    const questions = [{ name, type: type as RecordType }];
    socket.send(encode({ type: 'query', id, questions }), 5_353, group);
  }
  console.log(JSON.stringify({ sent: true }));
});
