/** Turns the stored value of a cell into the text that people see (ECMA-376 part 1, §18.3.1.4 and §18.8.30). */
import { format, isDateFormat } from 'numfmt';
import type { TableCell } from '../table.ts';

export interface StoredCell {
  /** The attribute `t`. */
  readonly type: string;
  readonly value: string;
  /** Undefined if the workbook does not say how the cell looks. */
  readonly pattern: string | undefined;
  readonly isFormula: boolean;
  /** False if the cell has no element for a value, not even an empty one. */
  readonly hasValue: boolean;
}

/** The parts of a workbook that all its cells use. */
export interface CellContext {
  readonly strings: readonly string[];
  /** The number format of each style. */
  readonly patterns: readonly (string | undefined)[];
  /** True if day 0 is in 1904. */
  readonly is1904: boolean;
  /** True if the writer asks for a calculation. Such programs store 0 as the result of each formula. */
  readonly isUncalculated: boolean;
}

type Shown = Pick<TableCell, 'text' | 'storedAs' | 'flaw'>;

const ISO_DAY = 'yyyy-mm-dd';
const DAYS_FROM_1900_TO_1904 = 1462;
/** A spreadsheet keeps this many digits of a number. */
const DIGITS = 15;
/** Excel allows no longer format. */
const MAX_PATTERN_CHARACTERS = 255;
/** A list refuses longer texts, and a format can repeat a text many times. */
const MAX_FORMATTED_CHARACTERS = 1024;

const BUILT_IN: Readonly<Record<number, string>> = {
  0: 'General',
  1: '0',
  2: '0.00',
  3: '#,##0',
  4: '#,##0.00',
  9: '0%',
  10: '0.00%',
  11: '0.00E+00',
  49: '@',
};
const BUILT_IN_DATES = [
  [14, 22],
  [27, 36],
  [45, 47],
  [50, 58],
] as const;

export const builtInPattern = (id: number): string | undefined =>
  BUILT_IN_DATES.some(([first, last]) => id >= first && id <= last) ? ISO_DAY : BUILT_IN[id];

const AS_TEXT = 'format the column as text, and type the value again';
const flawed = (text: string, problem: string, hint = AS_TEXT): Shown => ({ text, flaw: { problem, hint } });

export function shownValue(cell: StoredCell, context: CellContext): Shown {
  const { type, value, pattern } = cell;
  const isPlaceholder = type === 'n' && value === '0' && context.isUncalculated;
  if (cell.isFormula && (isPlaceholder || (value === '' && !(type === 'str' && cell.hasValue))))
    return flawed('', 'has a formula without a result', 'let a spreadsheet program calculate and save the workbook');
  if (type === 'e') return flawed(value, `shows the error ${value}`, 'correct the formula, or type the value');
  if (value.trim() === '') return { text: '' };
  if (type === 'b') return { text: value === '1' || value === 'true' ? 'TRUE' : 'FALSE' };
  if (type === 'd') return { text: value.slice(0, ISO_DAY.length), storedAs: 'date' };
  if (type === 'n') return shownNumber(value.trim(), pattern, context);
  const text = type === 's' ? context.strings[Number(value)] : value;
  if (text === undefined) return flawed('', 'refers to a text that the workbook does not have');
  const isPlain = pattern === undefined || pattern === '@' || !/[@;]/.test(pattern) || text.trim() === '';
  return isPlain || text.length > MAX_FORMATTED_CHARACTERS ? { text: text.trim() } : formatted(pattern, text);
}

function shownNumber(value: string, pattern: string | undefined, { is1904 }: CellContext): Shown {
  const number = Number(value);
  if (!Number.isFinite(number)) return flawed(value, 'is stored as a number, but has none');
  if (pattern !== undefined && isDate(pattern))
    return { text: format(ISO_DAY, number + (is1904 ? DAYS_FROM_1900_TO_1904 : 0)), storedAs: 'date' };
  const shown: Shown = /^(general|@|)$/i.test(pattern ?? '-')
    ? { text: String(Number(number.toPrecision(DIGITS))) }
    : formatted(pattern, number);
  const isRounded = Math.abs(number) >= 10 ** DIGITS;
  return { ...(isRounded ? flawed(value, `has a number with more than ${DIGITS} digits`) : shown), storedAs: 'number' };
}

function isDate(pattern: string): boolean {
  try {
    return pattern.length <= MAX_PATTERN_CHARACTERS && isDateFormat(pattern);
  } catch {
    return false;
  }
}

function formatted(pattern: string | undefined, value: string | number): Shown {
  const unknown = flawed(String(value).trim(), 'has a number format that keyferry cannot show');
  if (pattern === undefined || pattern.length > MAX_PATTERN_CHARACTERS) return unknown;
  try {
    const [text = '', german] = ['en', 'de'].map((locale) => format(pattern, value, { locale, nbsp: false }).trim());
    if (text === '') return flawed('', 'has a value that its number format hides');
    return text === german ? { text } : flawed(text, 'shows a number that looks different in each country');
  } catch {
    return unknown;
  }
}
