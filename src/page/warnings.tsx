/**
 * The cards of the overview that list warnings and remaining steps.
 * @module
 */
import type { JSX } from 'preact';
import { Command } from './command.tsx';
import type { Overview } from './labels.ts';
import { Card } from './layout.tsx';
import { TextWithCode } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';

interface WarningsProps extends Pick<Overview, 'warnings'> {
  readonly title: string;
  /** Shows every item and every command, as a procedure needs. */
  readonly isComplete?: boolean;
}

/** Lists the warnings, with the commands that resolve them. A command appears only once. */
export function Warnings({ title, warnings, isComplete }: WarningsProps): JSX.Element | null {
  const { shown, button } = useTruncatedList(warnings, isComplete ? warnings.length : 4);
  if (warnings.length === 0) return null;
  return (
    <Card title={title} isUrgent>
      <ul>
        {shown.map(({ text, command }, i) => (
          <li key={text}>
            <TextWithCode of={text} />
            {command !== null &&
              !text.includes(command) &&
              (isComplete || shown.findIndex((one) => one.command === command) === i) && (
                <Command text={command} />
              )}
          </li>
        ))}
      </ul>
      {button}
    </Card>
  );
}
