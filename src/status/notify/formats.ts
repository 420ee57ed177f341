/**
 * Encodes a notification for the service that receives it. Pure.
 * @module
 */
import type { NotifyFormat } from '../../config/settings-host.ts';
import { withoutEntities } from './messages.ts';

export type BodyFormat = Exclude<NotifyFormat, 'auto'>;

export interface Body {
  readonly contentType: string;
  readonly content: string;
}

/** Discord's limit, in UTF-16 code units. */
const DISCORD_LENGTH = 2_000;
/** ntfy turns a message of more than 4,096 bytes into a file. A code unit takes up to three. */
const NTFY_LENGTH = 1_365;

const truncate = (text: string, length: number): string =>
  text.length <= length ? text : `${text.slice(0, length - 1).toWellFormed()}…`;

const json = (value: object): Body => ({
  contentType: 'application/json',
  content: JSON.stringify(value),
});

/** Unlike a `TextBlock`, a `TextRun` does not interpret Markdown. */
const adaptiveCard = (text: string): object => ({
  contentType: 'application/vnd.microsoft.card.adaptive',
  content: {
    type: 'AdaptiveCard',
    version: '1.2',
    body: text
      .split('\n')
      .map((line) => ({ type: 'RichTextBlock', inlines: [{ type: 'TextRun', text: line }] })),
  },
});

const ENCODERS: Readonly<Record<BodyFormat, (fields: { readonly text: string }) => Body>> = {
  json,
  discord: ({ text }) =>
    json({
      content: truncate(withoutEntities(text), DISCORD_LENGTH),
      allowed_mentions: { parse: [] },
    }),
  // The other fields remain, because the same URLs also start flows that read them.
  teams: (fields) =>
    json({ ...fields, type: 'message', attachments: [adaptiveCard(withoutEntities(fields.text))] }),
  // Google Chat rejects unknown fields. It has Slack's syntax for mentions and links.
  'google-chat': ({ text }) => json({ text }),
  text: ({ text }) => ({
    contentType: 'text/plain; charset=utf-8',
    content: truncate(withoutEntities(text), NTFY_LENGTH),
  }),
};

export const encodeBody = (format: BodyFormat, fields: { readonly text: string }): Body =>
  ENCODERS[format](fields);

/** Resolves `auto`. It departs from `json` only for services that display nothing for that body. */
export function formatFor(url: string, configured: NotifyFormat): BodyFormat {
  if (configured !== 'auto') return configured;
  const { hostname, pathname } = new URL(url);
  const isIn = (...domains: string[]): boolean =>
    domains.some((domain) => `.${hostname}`.endsWith(`.${domain}`));
  if (isIn('discord.com', 'discordapp.com') && !/\/slack\/?$/.test(pathname)) return 'discord';
  if (isIn('logic.azure.com', 'api.powerplatform.com')) return 'teams';
  return isIn('chat.googleapis.com') ? 'google-chat' : 'json';
}
