/**
 * Loaded into a daemon so that it applies no access list, and records the requests of its peers. The
 * test controls it through the Unix socket in `EAVESDROPPER_SOCKET`, one command per connection.
 */
import { createServer } from 'node:net';
import { deserialize, serialize } from 'node:v8';
import type { PartyDeps } from '../../../src/mpc/runtime/ports.ts';
import type { Party } from '../../../src/mpc/service/party.ts';
import { applyEdits } from '../../sim/edits.ts';

function commandsOf(party: Party, { direct }: PartyDeps) {
  const received: {
    readonly topic: Parameters<typeof direct.request>[1];
    readonly body: Uint8Array;
  }[] = [];
  const handle = direct.handle.bind(direct);
  direct.handle = (topic, handler) =>
    handle(topic, (from, body, ...rest) => {
      received.push({ topic, body: new Uint8Array(body) });
      return handler(from, body, ...rest);
    });
  const { signal } = new AbortController();
  return {
    received: async () => received,
    request: direct.request.bind(direct),
    sign: (call: Parameters<Party['sign']>[0]) => party.sign(call, signal),
    decrypt: (request: Parameters<Party['decrypt']>[0], caller: object) =>
      party.decrypt(request, { permit: (all) => all, signal, ...caller }),
  };
}

export type Commands = ReturnType<typeof commandsOf>;

function eavesdrop(party: Party, deps: PartyDeps): void {
  const commands = commandsOf(party, deps);
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    const parts: Buffer[] = [];
    socket.on('data', (part: Buffer) => parts.push(part));
    socket.on('end', async () => {
      const [name, ...args] = deserialize(Buffer.concat(parts));
      try {
        socket.end(serialize({ value: await Reflect.get(commands, name)(...args) }));
      } catch (thrown) {
        const { code, details } = thrown as { code: string; details: object };
        socket.end(serialize({ error: { code, details } }));
      }
    });
  });
  server.listen(process.env.EAVESDROPPER_SOCKET).unref();
}

Object.assign(globalThis, { eavesdrop });
applyEdits([
  {
    file: 'src/mpc/runtime/users.ts',
    snippet: 'const lists = deps.access?.lists;',
    replacement: 'return undefined; const lists = undefined;',
  },
  {
    file: 'src/mpc/service/party.ts',
    snippet: 'this.#deps = deps;',
    replacement: 'this.#deps = deps; eavesdrop(this, deps);',
  },
]);
