/** Calls the RPC handlers of a replica or worker directly, without a network. */
import type { PeerId } from '../../../src/base/brands.ts';
import type { Direct, DirectHandler } from '../../../src/base/ports.ts';
import type { Rpc } from '../../../src/base/rpc.ts';

/** Returns a function that sends `server` an encoded request from `from`. */
export function connect(server: { serve(direct: Pick<Direct, 'handle'>): void }) {
  const handlers = new Map<string, DirectHandler>();
  server.serve({ handle: (topic, handler) => void handlers.set(topic, handler) });
  return async <Request, Response>(
    { topic, request, response }: Rpc<Request, Response>,
    from: PeerId,
    body: NoInfer<Request>,
  ): Promise<Response> => {
    const bytes = await handlers.get(topic)?.(from, request.encode(body));
    return response.decode(bytes ?? new Uint8Array());
  };
}
