/** `mechanism: auto` stands for the mechanism that the plan has chosen for the key. */
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { Expression, Playbook, Template } from './model.ts';

/** No expression of a playbook can have this source. */
const AUTO = 'mechanism: auto';

export const autoMechanism = (place: Expression['place']): Template => ({
  kind: 'expression',
  expression: {
    source: AUTO,
    type: 'string',
    references: [{ kind: 'key' }],
    place,
    evaluate({ key }) {
      if (key?.mechanism !== undefined) return key.mechanism;
      throw new KeyferryError('argument-invalid', 'The plan has chosen no mechanism for this key.');
    },
  },
});

export const isAuto = (template: Template | null | undefined): boolean =>
  template?.kind === 'expression' && template.expression.source === AUTO;

export const choosesMechanisms = ({ each, afterEach }: Pick<Playbook, 'each' | 'afterEach'>): boolean =>
  [...each, ...afterEach].some((step) => isAuto(step.with.mechanism));
