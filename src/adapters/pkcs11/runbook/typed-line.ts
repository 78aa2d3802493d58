/** How people type keys and texts in the lines of the vendors' tools. */
import { type RunbookBlank, type RunbookKey, type RunbookLine, words } from '../../../device/runbook.ts';

/**
 * True if the text is safe in a line of the tool and in a script: no quotes, no angle brackets, no unprintable
 * characters.
 */
export const isTypeable = (text: string): boolean => /^[^\p{C}\p{Zl}\p{Zp}"'`<>\\]+$/u.test(text);

/** True if the text can follow a flag as its value. The tools read a word that begins with a hyphen as an option. */
export const isValue = (text: string): boolean => isTypeable(text) && !text.startsWith('-');

/** True if the tools read the text as one word, also without quotes. */
export const isPlainWord = (text: string): boolean => /^[\w.:/@+=,-]+$/.test(text) && !text.startsWith('-');
export const typed = (text: string): string => (isPlainWord(text) ? text : `"${text}"`);

/** The name of a key in a blank, which stands between angle brackets. */
export const nameInBlank = ({ name }: RunbookKey): string => name.replaceAll(/[<>`]/g, '');

const OTHER_LABEL: RunbookBlank = { name: 'another label', lookup: null, isPerKey: true };

export interface TypedLabel {
  readonly text: string;
  /** `blanks` and `notes` are for a label that cannot be typed. */
  readonly blanks: readonly RunbookBlank[];
  readonly notes: readonly RunbookLine[];
}

/** Returns the label of a new key as it stands in a command. */
export const labelOf = ({ label }: RunbookKey): TypedLabel =>
  label !== null && isValue(label)
    ? { text: typed(label), blanks: [], notes: [] }
    : {
        text: `<${OTHER_LABEL.name}>`,
        blanks: [OTHER_LABEL],
        notes: [words('The label of this key cannot be typed in this tool; fill in another one.')],
      };
