/**
 * Shows the signature at a result's address, and verifies it against a message, as `bzzz verify`
 * does. That check runs in the browser, so the message is not sent to any host.
 * @module
 */
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { parseHexText } from '../base/hex-text.ts';
import { LIMITS } from '../base/limits.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { limitText } from '../base/size-text.ts';
import { VERIFIER } from '../client/browser/verifier.ts';
import { fromHex } from '../client/hex.ts';
import type { Result } from '../client/types.ts';
import { Command } from './command.tsx';
import type { Label } from './labels.ts';
import { Badge, Card, Properties } from './layout.tsx';
import { ViewLink } from './links.tsx';
import { Failure } from './loaded.tsx';
import { Text } from './text.tsx';
import { useSourceName, Verification } from './verification.tsx';

const VERDICTS = {
  valid: { tone: 'good', text: 'Valid: the public key above signed this message' },
  different: { tone: 'bad', text: 'Not valid: the result is for a different message' },
  forged: { tone: 'bad', text: 'Not valid: the signature does not match the public key' },
} as const satisfies Record<string, Label>;

type Verdict = keyof typeof VERDICTS;

function verify(result: Result, message: Uint8Array): Verdict {
  const { suite, hash, messageHash } = result;
  if (VERIFIER.digest('sha256', message).toHex() !== messageHash) return 'different';
  const [publicKey, signature] = [fromHex(result.publicKey), fromHex(result.signature)];
  return VERIFIER.verify({ suite, hash, message, publicKey, signature }) ? 'valid' : 'forged';
}

/** Even after a check in the browser, the public key is only the host's claim. */
function statusOf({ verified }: Result, verdict: Verdict | undefined, host: string): Label {
  if (verdict === 'forged') return { tone: 'bad', text: 'False signature' };
  if (verified || verdict === 'valid')
    return { tone: 'good', text: `Signature verified, according to ${host}` };
  return { tone: 'warn', text: 'Signature not verified' };
}

function unverifiedText({ verified }: Result, verdict: Verdict | undefined): string {
  const expected = 'That this is the key and path that you expect.';
  if (verdict === 'valid')
    return `That the public key belongs to this key, which is only the host's claim. ${expected}`;
  return verified
    ? `Which message was signed, because only its hash is stored. ${expected}`
    : "The signature, which is only one holder's claim. Verifying it needs the message, and the host never had that.";
}

/** @param props.address as the user entered it. A lying host could name another genuine result. */
export function SignatureResult(props: {
  readonly of: Result;
  readonly address: string;
}): JSX.Element {
  const { of: result, address } = props;
  const host = useSourceName();
  const { key, keyId, path = 'm', verified } = result;
  const [verdict, setVerdict] = useState<Verdict>();
  const check = (message?: Uint8Array): void => setVerdict(message && verify(result, message));
  return (
    <>
      <Card title="Signature" action={<Badge {...statusOf(result, verdict, host)} />}>
        <Verification
          byHost={
            verified
              ? 'That the key signed a message with the hash below.'
              : 'That a holder signed this record, and that the public key belongs to the key.'
          }
          byBrowser={
            verdict === 'valid'
              ? 'The signature of your message, with the public key below.'
              : undefined
          }
          unverified={unverifiedText(result, verdict)}
          command={`bzzz verify ${shellQuote(address)}`}
        />
        <Properties
          of={{
            Key: (
              <ViewLink view="keys" id={keyId}>
                <Text of={key} />
              </ViewLink>
            ),
            'Key ID': keyId,
            'Derivation path': path !== 'm' && path,
            Suite: result.suite,
            Hash: result.hash,
            'SHA-256 of the message': result.messageHash,
            'Public key': result.publicKey,
            Signature: <Command text={result.signature} label="signature" />,
          }}
        />
      </Card>
      <Card title="Verify a message">
        <MessageForm check={check} />
        <p role="status">{verdict && <Badge {...VERDICTS[verdict]} />}</p>
      </Card>
    </>
  );
}

const FORMATS = { text: 'Text', hex: 'Hex', file: 'File' } as const;

async function messageOf(format: string, value: FormDataEntryValue | null): Promise<Uint8Array> {
  if (value instanceof File) {
    if (value.size <= LIMITS.largeMessageBytes) return new Uint8Array(await value.arrayBuffer());
    throw new Error(`the file exceeds the limit of ${limitText(LIMITS.largeMessageBytes)}`);
  }
  if (format === 'text') return new TextEncoder().encode(value ?? '');
  const bytes = parseHexText(value ?? '');
  if (typeof bytes === 'string')
    throw new Error(`expected an even number of hex digits, but ${bytes}`);
  return bytes;
}

/** @param props.check is called without a message when the last one is no longer in the form. */
function MessageForm({ check }: { readonly check: (message?: Uint8Array) => void }): JSX.Element {
  const [format, setFormat] = useState('text');
  const [error, setError] = useState<unknown>();
  const edits = useRef(0);
  const reset = (): void => {
    edits.current++;
    setError(undefined);
    check();
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const edit = edits.current;
    const value = new FormData(event.currentTarget as HTMLFormElement).get('message');
    // The user may choose another file while this one is being read.
    messageOf(format, value).then((message) => edit === edits.current && check(message), setError);
  };
  return (
    <>
      <form class="answer message" onSubmit={submit} onInput={reset}>
        <label>
          Format
          <select onInput={({ currentTarget }) => setFormat(currentTarget.value)}>
            {Object.entries(FORMATS).map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        </label>
        {format === 'file' ? (
          <label key="file">
            Message
            <input name="message" type="file" required />
          </label>
        ) : (
          <label key="text">
            Message
            <textarea name="message" rows={2} autocapitalize="off" spellcheck={false} />
          </label>
        )}
        <button type="submit">Verify</button>
      </form>
      <p class="soft">The message stays in this browser.</p>
      {error !== undefined && <Failure error={error} />}
    </>
  );
}
