/**
 * Wraps the installed client package, so that a test can inject a fault between two calls of an
 * unmodified program. After each successful call, it sends the parent process the method and the port
 * of the host that served it, and waits for a reply. `REAL_CLIENT` is the path of the library.
 */
import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';

const library = await import(process.env.REAL_CLIENT);
/** The host that ran a session has served the call. For a read, it is the last one to respond. */
let coordinator;
let responder;
subscribe('http.client.response.finish', ({ request, response }) => {
  responder = response.socket.remotePort;
  if (/^\/v1\/(?:owned-keys|sign)\b/.test(request.path)) coordinator = responder;
});

async function step(client, method, args) {
  coordinator = undefined;
  const result = await client[method](...args);
  if (method !== 'close') {
    process.send({ method, port: coordinator ?? responder });
    await once(process, 'message');
  }
  return result;
}

export const { readTokens } = library;
export const connect = (options) =>
  new Proxy(library.connect(options), {
    get:
      (client, method) =>
      (...args) =>
        step(client, method, args),
  });
