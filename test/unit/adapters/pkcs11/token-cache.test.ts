import { expect, test } from 'vitest';
import { Answers } from '../../../../src/adapters/pkcs11/token-cache.ts';

const token = {};
const answering = (answer: string) => async () => answer;

test('an answer holds for one question in one scope, until it is forgotten', async () => {
  const answers = new Answers<string>();
  await answers.get(token, 'curve', answering('old'));
  expect(await answers.get(token, 'curve', answering('new'))).toBe('old');
  expect(await answers.get(token, 'length', answering('new'))).toBe('new');
  expect(await answers.get({}, 'curve', answering('new'))).toBe('new');
  answers.forget(token, 'curve');
  expect(await answers.get(token, 'curve', answering('new'))).toBe('new');
});

test('a failed call is no answer', async () => {
  const answers = new Answers<string>();
  await expect(answers.get(token, 'curve', () => Promise.reject(new Error('busy')))).rejects.toThrow('busy');
  expect(await answers.get(token, 'curve', answering('yes'))).toBe('yes');
});

test('an answer that does not last serves only the callers that wait for it', async () => {
  const answers = new Answers<string>((answer) => answer !== 'unknown');
  const ask = (answer: string) => answers.get(token, 'curve', answering(answer));
  expect(await Promise.all([ask('unknown'), ask('yes')])).toEqual(['unknown', 'unknown']);
  expect(await ask('yes')).toBe('yes');
});
