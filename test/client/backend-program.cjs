/**
 * A user's backend, which packed-client.ts loads in many ways. It uses each part of the library
 * that is loaded on demand, and each that must recognize one of Node's errors.
 */

const ADDRESS = `ucxl://shared:notes@lab:page/${process.pid}.md`;

async function withClient(library, options, use) {
  const bzzz = library.connect(options);
  try {
    return await use(bzzz);
  } finally {
    await bzzz.close();
  }
}

async function signs(bzzz, key) {
  const { signature } = await bzzz.sign(key, 'hello');
  return [await bzzz.verify(key, 'hello', signature), await bzzz.verify(key, 'bye', signature)];
}

async function online(bzzz) {
  const { name } = await bzzz.createKey(`shop-${process.pid}`);
  const ciphertext = await bzzz.encrypt('shop-secrets', 'secret');
  await bzzz.put(ADDRESS, 'content');
  return {
    ed25519: await signs(bzzz, name),
    ecdsa: await signs(bzzz, 'shop-wallet'),
    account: (await bzzz.exportKey('shop-wallet', 'ethereum', { path: 'm/0/7' })).length,
    decrypted: Buffer.from(await bzzz.decrypt('shop-secrets', ciphertext)).toString(),
    content: (await bzzz.get(ADDRESS)).text(),
  };
}

module.exports = async (library) => {
  const { NOBODY_URL, OUT } = process.env;
  const nobody = { endpoints: [NOBODY_URL], outbox: `${OUT}/outbox`, retryAttempts: 0 };
  const codeOf = (error) => (error instanceof library.BzzzError ? error.code : String(error));
  const settings = await library.fromSettings();
  const result = {
    ...(await withClient(library, settings, online)),
    retryAttempts: settings.retryAttempts,
    mock: await withClient(library, { backend: 'mock' }, async (bzzz) =>
      signs(bzzz, (await bzzz.createKey('mock')).name),
    ),
    offline: await withClient(library, { ...nobody, backend: 'hybrid' }, async (bzzz) => [
      (await bzzz.put(ADDRESS, 'later')).queued,
      await bzzz.sign('release', 'hello').catch(codeOf),
    ]),
    missing: await library.readTokens('missing').catch(codeOf),
  };
  process.stdout.write(`result: ${JSON.stringify(result)}\n`);
};
