/**
 * The sentence with which an error says that its outcome is unknown. Journals store it as a part of the message. Code
 * decides by `outcome`, and reads the sentence only to show it exactly once.
 */
export const DOUBT = 'The device may have changed.';

/** Returns the end of a message. */
export const doubtIf = (isUnknown: boolean): string => (isUnknown ? ` ${DOUBT}` : '');

export const statesDoubt = (message: string): boolean => message.includes(DOUBT);

/** Returns the message up to the doubt, which some errors state as a clause. */
export const beforeDoubt = (message: string): string => message.split(/[.;]? the device may have changed/i)[0] ?? '';
