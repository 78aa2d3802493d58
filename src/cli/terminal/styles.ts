/**
 * Colours for the terminal: six styles as ANSI SGR sequences, or plain text if the output is not a terminal.
 * FORCE_COLOR takes precedence over NO_COLOR (https://no-color.org), as in Node.js.
 */
import { styleText } from 'node:util';

export interface Styles {
  bold(text: string): string;
  dim(text: string): string;
  red(text: string): string;
  green(text: string): string;
  yellow(text: string): string;
  cyan(text: string): string;
}

export function createStyles(isColoured: boolean): Styles {
  // The caller has decided for its own stream, so Node.js must not ask the standard output.
  const paint = (style: keyof Styles) => (text: string) =>
    isColoured ? styleText(style, text, { validateStream: false }) : text;
  return {
    bold: paint('bold'),
    dim: paint('dim'),
    red: paint('red'),
    green: paint('green'),
    yellow: paint('yellow'),
    cyan: paint('cyan'),
  };
}

export function wantsColour(env: Readonly<Record<string, string | undefined>>, isTerminal: boolean): boolean {
  const forced = env.FORCE_COLOR;
  if (forced !== undefined) return forced !== '0' && forced !== 'false';
  if (env.NO_COLOR !== undefined && env.NO_COLOR !== '') return false;
  if (env.TERM === 'dumb') return false;
  return isTerminal;
}
