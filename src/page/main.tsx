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
import { TextWithCode } from './text.tsx';
import { clearToken, isLocalServer, loadToken, saveToken } from './token.ts';

function Page(): JSX.Element | null {
  const [connector, setConnector] = useState<Connector | null>();
  const [refusal, setRefusal] = useState('');
  const [linkError, setLinkError] = useState<string>();
  const use = (token: string | undefined): void =>
    setConnector(token === undefined ? null : connect({ tokens: [token], backend: 'real' }));
  useEffect(() => {
    loadToken().then(use, (thrown: unknown) => setLinkError(errorText(thrown)));
  }, []);
  if (linkError !== undefined) return <Reopen why={linkError} />;
  if (connector === undefined) return null;
  if (connector === null && !isLocalServer()) return <LoginForm onLogin={use} refusal={refusal} />;
  if (connector === null) {
    return refusal === '' ? (
      <Reopen why="For security, the web UI works only in the tab in which you opened its URL." />
    ) : (
      <Reopen why={`Access was refused: ${refusal}.`} isRetryable />
    );
  }
  const refused = (why: string): void => {
    // The token of `bzzz ui` cannot be entered again, and works once the user has logged in again.
    if (!isLocalServer()) clearToken();
    setRefusal(why);
    setConnector(null);
  };
  return <App connector={connector} refused={refused} />;
}

/** Takes the place of the login form with `bzzz ui`, which accepts no API token. */
function Reopen(props: { readonly why: string; readonly isRetryable?: boolean }): JSX.Element {
  return (
    <main class="entry">
      <h1 class="brand">bzzz</h1>
      <p role="alert">
        <TextWithCode of={props.why} />
      </p>
      <p>
        To open the web UI here, run <code>bzzz ui</code> again, and paste the new URL that it
        prints into this tab.
      </p>
      {props.isRetryable && (
        <button type="button" onClick={() => location.reload()}>
          Try again
        </button>
      )}
    </main>
  );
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
