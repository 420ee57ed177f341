/** Stands in for the departures of a node that has no data to hand over. */
export const noDepartures = {
  handover: { guardWrite: <T>(write: () => Promise<T>): Promise<T> => write() },
  depart: <T>(_peer: unknown, _options: unknown, remove: () => Promise<T>): Promise<T> => remove(),
  predictLoss: async (): Promise<object> => ({}),
  lossAfter: async (): Promise<object> => ({}),
};
