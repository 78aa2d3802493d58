import { describe, expect, test } from 'vitest';
import { stepLine } from '../../../src/plan/step-lines.ts';
import { ACTIONS, anOutput, aPlaybook, aStep, literal, theKey } from '../../support/playbooks/plan-playbook.ts';

const devices = new Map();
const playbook = aPlaybook();
const deletion = (rest: Parameters<typeof aStep>[2]) =>
  stepLine(aStep('source', ACTIONS.delete, rest), devices, playbook);
const deleting = (rest: Parameters<typeof aStep>[2]) => deletion(rest).object;

describe('a step that destroys', () => {
  test('names the object that it deletes and the step that created it', () => {
    expect(deleting({ with: { key: anOutput('pair', 'private_key') } })).toBe('private key of step pair');
  });

  test('distinguishes the source key from a wrapping key', () => {
    expect(deleting({ with: { key: theKey } })).toBe('the source key itself');
  });

  test('names no object if the object has no name', () => {
    expect(deleting({ with: { key: literal('x') } })).toBeUndefined();
    const wrapping = aStep('source', ACTIONS.wrap, { with: { key: theKey } });
    expect(stepLine(wrapping, devices, playbook)).not.toHaveProperty('deletes');
  });

  test('says whether it deletes a temporary object, the source key or another object', () => {
    const key = anOutput('pair', 'private_key');
    expect(deletion({ block: 'finally', with: { key } }).deletes).toBe('temporary');
    expect(deletion({ block: 'after-each', with: { key } }).deletes).toBe('other');
    expect(deletion({ block: 'after-each', with: { key: anOutput('arrived', 'key') } }).deletes).toBe('other');
    expect(deletion({ block: 'after-each', with: { key: theKey } }).deletes).toBe('source');
    expect(deletion({ block: 'finally', with: { key: literal('x') } }).deletes).toBe('other');
  });
});
