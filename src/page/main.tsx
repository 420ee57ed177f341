/**
 * The entry point of the web UI. It connects with the token that is stored for this tab, or shows a
 * login form.
 * @module
 */
import { type JSX, render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { connect } from '../client/browser/connect.ts';
import type { Connector } from '../client/types.ts';
import { App } from './app.tsx';
import { errorText } from './labels.ts';
import { isRoute } from './route.ts';
import { clearToken, loadToken, saveToken } from './token.ts';

function Page(): JSX.Element | null {
  const [connector, setConnector] = useState<Connector | null>();
  const [refusal, setRefusal] = useState('');
  const [linkError, setLinkError] = useState<string>();
  const use = (token: string | undefined): void =>
    setConnector(token === undefined ? null : connect({ tokens: [token], backend: 'real' }));
  useEffect(() => {
    loadToken().then(use, (thrown: unknown) => setLinkError(errorText(thrown)));
  }, []);
  if (linkError !== undefined) {
    return (
      <main class="entry">
        <h1 class="brand">bzzz</h1>
        <p role="alert">{linkError}</p>
      </main>
    );
  }
  if (connector === undefined) return null;
  if (connector === null) return <LoginForm onLogin={use} refusal={refusal} />;
  const refused = (why: string): void => {
    clearToken();
    setRefusal(why);
    setConnector(null);
  };
  return <App connector={connector} refused={refused} />;
}

function LoginForm({
  onLogin,
  refusal,
}: {
  readonly onLogin: (token: string) => void;
  /** Why the previous token was rejected, or `''`. */
  readonly refusal: string;
}): JSX.Element {
  const [fault, setFault] = useState(refusal);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    try {
      onLogin(saveToken(String(form.get('token'))));
    } catch (thrown) {
      setFault(errorText(thrown));
    }
  };
  return (
    <main class="entry">
      <form onSubmit={submit}>
        <h1 class="brand">bzzz</h1>
        <label for="token">
          Enter an API token. To create a token, run{' '}
          <code>bzzz token create --name NAME --may read</code> on this host.
        </label>
        <input id="token" name="token" type="password" autocomplete="off" required />
        {fault !== '' && (
          <p class="notice" role="alert">
            {fault}
          </p>
        )}
        <button type="submit" class="main">
          Log in
        </button>
      </form>
    </main>
  );
}

// Pasting a new link of `bzzz ui` into an open tab changes only the fragment.
addEventListener('hashchange', () => isRoute(location.hash) || location.reload());
render(<Page />, document.body);
