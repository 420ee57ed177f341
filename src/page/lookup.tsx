/**
 * A form with one field, which opens a view at the address or path that the user enters.
 * @module
 */
import type { JSX } from 'preact';
import { useCluster } from './cluster.tsx';
import { href } from './route.ts';

/** The field is uncontrolled, so that an update of the overview does not undo typing. */
export function Lookup(props: {
  readonly view: string;
  readonly value: string;
  readonly label: string;
  readonly button: string;
}): JSX.Element {
  const { reload } = useCluster();
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const id = String(new FormData(event.currentTarget as HTMLFormElement).get('id')).trim();
    if (id === props.value) reload();
    else location.hash = href(props.view, id);
  };
  return (
    <form class="answer" onSubmit={submit}>
      <label>
        {props.label}
        <input
          name="id"
          defaultValue={props.value}
          autocapitalize="off"
          spellcheck={false}
          required
        />
      </label>
      <button type="submit" class="main">
        {props.button}
      </button>
    </form>
  );
}
