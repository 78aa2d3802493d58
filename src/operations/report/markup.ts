/**
 * Creates HTML. Labels come from devices and may contain anything, so every value is escaped unless it was created by
 * `html`.
 */

import { readable } from '../../primitives/keys/key-record.ts';

/** HTML that was created by `html`. It is not escaped again. */
export class Markup {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export type Content = string | number | Markup | readonly Content[];

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

const textOf = (content: Content): string => {
  if (content instanceof Markup) return content.text;
  if (typeof content === 'object') return content.map(textOf).join('');
  return readable(String(content)).replace(/[&<>"']/g, (character) => ENTITIES[character] ?? '');
};

/** A template tag. Attribute values must be in double quotes. */
export const html = (parts: TemplateStringsArray, ...contents: readonly Content[]): Markup =>
  new Markup(String.raw({ raw: parts }, ...contents.map(textOf)));

/**
 * Embeds JSON in a script element that browsers do not execute. Every `<` is escaped, so that no text can end the
 * element.
 */
export const embeddedJson = (value: unknown): Markup => new Markup(JSON.stringify(value).replaceAll('<', '\\u003c'));
