// Preloaded with `--import`. SIGUSR2 raises an unhandled error in this process. The variable
// UNHANDLED selects `exception` or `rejection`.
process.on('SIGUSR2', () => {
  const error = new Error(`a planted ${process.env.UNHANDLED}`);
  if (process.env.UNHANDLED === 'rejection') void Promise.reject(error);
  else
    setImmediate(() => {
      throw error;
    });
});
